// Conditions of the backend `wireguard`.

import { type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { nameOperand } from '../../../base/shell-command.ts'
import { namedFew, pluralize } from '../../../base/text.ts'
import { setHub, setPeerPublicIp } from '../setup-remedies.ts'
import type { SetupRole } from '../setup-role.ts'
import { type Failed, kind } from './kind.ts'
import { pendingPeer } from './peers.ts'

const SUBNET = '10.244.2.0/24'

/** Deleting a lease is no cure: its node writes it again, or is cut off. */
export const SHARED_KEY_REMEDY =
  'On the node that was set up later, delete the WireGuard key file and restart the daemon. The file is named wgkey, unless --wireguard-key-file or WIREGUARD_KEY_FILE sets another name.'

export const WIREGUARD_CONDITIONS = {
  'wireguard-failed': kind<Failed>({
    severity: 'not-ready',
    about: 'device',
    foundBy: 'wireguard-program',
    example: ['flannel-wg', { cause: 'UDP port 51820 is in use by another program', remedy: null }],
    message: ({ cause }, device) => `the WireGuard device ${device} does not work: ${cause}`,
    remedy: ({ remedy }) =>
      remedy ?? step('The daemon tries again by itself. If this continues, check the host.', sh`flannelette doctor`),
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
      steps(
        'One restart is normal after the previous flannelette pod has exited, or after you have killed the program.',
        step('Otherwise, check the kernel log for out-of-memory kills.', sh`dmesg | grep -i 'out of memory'`),
      ),
  }),
  'clock-behind': kind({
    severity: 'notice',
    about: 'driver',
    example: ['clock', { lastRun: '2026-03-01T12:00:00.000Z' }],
    message: ({ lastRun }) =>
      `the clock is earlier than the daemon's last run (${lastRun}), so WireGuard peers refuse this node's handshakes`,
    remedy: () => step('Synchronize the clock.', sh`timedatectl set-ntp true`),
  }),
  'hub-unknown': kind<{ readonly candidates: readonly string[] }>({
    severity: 'notice',
    about: 'peers',
    example: ['vps', { candidates: [] }],
    message: ({ candidates }, hub) =>
      candidates.length === 0
        ? `the hub ${hub} is not among the known nodes, so this node uses only direct paths`
        : `the hub ${hub} may be any of ${namedFew(candidates)}, so this node uses only direct paths`,
    remedy: () => chooseHub(),
    setupRemedy: chooseHub,
  }),
  'hub-silent': kind({
    severity: 'notice',
    about: 'peers',
    example: ['vps', { count: 2 }],
    message: ({ count }, hub) => `the hub ${hub} does not answer, which cuts off ${pluralize(count, 'other peer')}`,
    remedy: (_, hub) => replaceHub(undefined, hub),
    setupRemedy: replaceHub,
  }),
  'wireguard-key-duplicate': kind({
    severity: 'notice',
    about: 'peer',
    example: [SUBNET, { holder: '192.0.2.3', subnet: '10.244.3.0/24' }],
    message: ({ holder, subnet }) => `the peer has the same WireGuard key as ${holder} (${subnet})`,
    remedy: () => SHARED_KEY_REMEDY,
    log: pendingPeer,
  }),
  'wireguard-endpoint-missing': kind({
    severity: 'notice',
    about: 'peer',
    example: [SUBNET, { cause: 'its lease has no public IPv6 address' }],
    message: ({ cause }) => `${cause}, and no handshake from the peer has arrived`,
    remedy: () =>
      "Give that node an address that this node can reach: restart the peer's daemon with --iface, --public-ip or --public-ipv6.",
    setupRemedy: () => setPeerPublicIp('Give that node an address that this node can reach.'),
    log: pendingPeer,
  }),
}

function chooseHub(role?: SetupRole): Remedy {
  return steps(
    step('List the nodes. This needs the store, in which the daemon looks up the hub too.', sh`flannelette nodes`),
    'If the hub is missing from the list, start the hub.',
    setHub('If the hub was renamed or removed, or its name is ambiguous, choose one listed node.', undefined, role),
  )
}

function replaceHub(role: SetupRole | undefined, hub: string): Remedy {
  return steps(
    step('Test the path to the hub.', sh`flannelette ping ${nameOperand(hub)}`),
    setHub('If the hub is gone for good, make another node with a public address the hub.', undefined, role),
  )
}
