// Conditions of the backend `wireguard`.

import { pluralize } from '../../../base/text.ts'
import { PEER_PUBLIC_IP } from '../setup-remedies.ts'
import { type Failed, kind } from './kind.ts'
import { pendingPeer } from './peers.ts'

const SUBNET = '10.244.2.0/24'

/** Deleting a lease is no cure: its node writes it again, or is cut off. */
export const SHARED_KEY_REMEDY = 'remove the key file on the node that was set up later, and restart its daemon'

export const WIREGUARD_CONDITIONS = {
  'wireguard-failed': kind<Failed>({
    severity: 'not-ready',
    about: 'device',
    foundBy: 'wireguard-program',
    example: ['flannel-wg', { cause: 'UDP port 51820 is in use by another program', remedy: null }],
    message: ({ cause }, device) => `the WireGuard device ${device} does not work: ${cause}`,
    remedy: ({ remedy }) => remedy ?? 'the daemon tries again by itself',
    log: (_, device, message) => ({
      level: 'error',
      begins: ['wireguard-failed', message],
      ends: ['wireguard-working', `the WireGuard device ${device} works again`],
    }),
  }),
  'wireguard-restarted': kind({
    severity: 'notice',
    about: 'driver',
    example: ['flannel-wg', { program: 'wireguard-go', times: 2 }],
    message: ({ program, times }, device) => `restarted ${program} for ${device} ${pluralize(times, 'time')}`,
    remedy: () =>
      "once is normal after the previous pod has exited or you have killed the program; otherwise check the kernel's log for lack of memory",
  }),
  'clock-behind': kind({
    severity: 'notice',
    about: 'driver',
    example: ['clock', { lastRun: '2026-03-01T12:00:00.000Z' }],
    message: ({ lastRun }) =>
      `the clock is behind the last run (${lastRun}), so WireGuard peers refuse this node's handshakes`,
    remedy: () => 'set the clock: timedatectl set-ntp true',
  }),
  'wireguard-key-duplicate': kind({
    severity: 'notice',
    about: 'peer',
    example: [SUBNET, { holder: '192.0.2.3', subnet: '10.244.3.0/24' }],
    message: ({ holder, subnet }) => `its WireGuard key is also that of ${holder} (${subnet})`,
    remedy: () => SHARED_KEY_REMEDY,
    log: pendingPeer,
  }),
  'wireguard-endpoint-missing': kind({
    severity: 'notice',
    about: 'peer',
    example: [SUBNET, { cause: 'its lease has no public IPv6 address' }],
    message: ({ cause }) => `${cause}, and no handshake of the peer has arrived`,
    remedy: () => 'give that node an address that this one reaches, with --iface, --public-ip or --public-ipv6',
    setupRemedy: () => `give that node an address that this one reaches: ${PEER_PUBLIC_IP}`,
    log: pendingPeer,
  }),
}
