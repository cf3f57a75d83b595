// Decodes the backend `wireguard`, and names its devices.

import { formatAddress, parseIpAddress } from '../../../dataplane/index.ts'
import { isHostName } from '../../base/host-name.ts'
import type { IpFamily } from '../../base/ip-family.ts'
import type { BackendSettings, WireguardMode } from '../backend-config.ts'
import { BACKENDS } from '../backend-rows.ts'
import type { FieldKinds, JsonFields } from '../json-fields.ts'
import { overheadBytes } from '../mtu.ts'
import type { ConfigNotice, NetworkConfig } from '../network-config.ts'
import { configuredMtu, configuredPort, noticeOn, underlayOf } from './settings.ts'

export const WIREGUARD_KEYS = {
  Type: 'string',
  ListenPort: 'integer',
  ListenPortV6: 'integer',
  MTU: 'integer',
  PSK: 'string',
  PersistentKeepaliveInterval: 'unsigned',
  Mode: 'string',
  Hub: 'string',
} as const satisfies FieldKinds

const MODES: readonly WireguardMode[] = ['separate', 'auto', 'ipv4', 'ipv6']
export const WIREGUARD_DEVICES = { ipv4: 'flannel-wg', ipv6: 'flannel-wg-v6' } as const
export const WIREGUARD_PORTS = { ipv4: BACKENDS.wireguard.defaultPort!, ipv6: 51821 } as const
/** WireGuard keeps the interval in 16 bits. */
const MAX_KEEPALIVE_SECONDS = 65535

/** What `init` and `network set` write: the interval that wg(8) recommends for a peer behind NAT. */
export const DEFAULT_KEEPALIVE_SECONDS = 25

/** 32 zero bytes, which WireGuard takes for "no key". */
export const ZERO_KEY = `${'A'.repeat(43)}=`

/** Returns a key of 32 bytes in canonical base64; `null` if the text is not a key. */
export function parseWireguardKey(text: string): string | null {
  // Go's decoder skips line breaks, and ignores the two spare bits of the last character.
  const key = text.replace(/[\r\n]/g, '')
  return /^[A-Za-z0-9+/]{43}=$/.test(key) ? btoa(atob(key)) : null
}

export function wireguardBackend(config: NetworkConfig, fields: JsonFields): BackendSettings {
  const given = fields.all(WIREGUARD_KEYS)
  const mode = modeOf(config, fields)
  const underlay = underlayOf(config)
  const port = configuredPort(fields, 'ListenPort', WIREGUARD_PORTS.ipv4)
  const ipv6Port = configuredPort(fields, 'ListenPortV6', WIREGUARD_PORTS.ipv6)
  const hasIpv6Device = mode === 'separate' && underlay !== 'ipv4'
  const hasTwoDevices = mode === 'separate' && underlay === 'dual'
  const isIpv6DeviceAlone = hasIpv6Device && !hasTwoDevices
  if (hasTwoDevices && port === ipv6Port) {
    throw fields.refusal(given.ListenPortV6 ? 'ListenPortV6' : 'ListenPort', 'must not be the port of the other device')
  }
  const hub = hubOf(fields)
  // Without keepalives only the sender of a packet would notice a lost path, and the two ends would choose different ones.
  const keepaliveSeconds = given.PersistentKeepaliveInterval || (hub === null ? 0 : DEFAULT_KEEPALIVE_SECONDS)
  if (keepaliveSeconds > MAX_KEEPALIVE_SECONDS) {
    throw fields.refusal('PersistentKeepaliveInterval', `must be 0 to ${MAX_KEEPALIVE_SECONDS} seconds`)
  }
  const notices: ConfigNotice[] = []
  if (given.ListenPortV6 && !hasIpv6Device) {
    notices.push(noticeOn('ListenPortV6', 'has an effect only with EnableIPv6 and the Mode "separate"'))
  }
  if (given.ListenPort && isIpv6DeviceAlone) {
    notices.push(noticeOn('ListenPort', 'has no effect without IPv4 in the Mode "separate": set ListenPortV6'))
  }
  const sharedDevice: IpFamily = mode === 'ipv6' ? 'ipv6' : 'ipv4'
  return {
    underlay,
    deviceName: isIpv6DeviceAlone ? WIREGUARD_DEVICES.ipv6 : WIREGUARD_DEVICES.ipv4,
    ipv6DeviceName: hasTwoDevices ? WIREGUARD_DEVICES.ipv6 : null,
    vni: 0,
    port: isIpv6DeviceAlone ? ipv6Port : port,
    ...(hasTwoDevices ? { ipv6Port } : {}),
    ...(underlay === 'dual' && !hasTwoDevices ? { sharedDevice } : {}),
    mtuBytes: configuredMtu(config, fields, overheadBytes('wireguard', false)),
    wireguard: { mode, presharedKey: presharedKeyOf(fields), keepaliveSeconds, ...(hub !== null && { hub }) },
    notices,
  }
}

/** A lease has public addresses of the enabled families only, so a mode needs its family. */
function modeOf(config: NetworkConfig, fields: JsonFields): WireguardMode {
  const given = fields.get('Mode', 'string') ?? 'separate'
  const mode = MODES.find((known) => known === given)
  if (mode === undefined) throw fields.refusal('Mode', 'must be "separate", "auto", "ipv4" or "ipv6"')
  if ((mode === 'ipv4' || mode === 'ipv6') && config[mode] === null) {
    throw fields.refusal('Mode', `"${mode}" needs ${mode === 'ipv4' ? 'EnableIPv4' : 'EnableIPv6'} to be true`)
  }
  return mode
}

function hubOf(fields: JsonFields): string | null {
  const given = fields.get('Hub', 'string') ?? ''
  if (given === '') return null
  const address = parseIpAddress(given)
  if (address !== null) return formatAddress(address)
  if (isHostName(given)) return given
  throw fields.refusal('Hub', 'must be the name or the public address of one node')
}

/** The error does not quote the value, which may be the secret with one wrong character. */
function presharedKeyOf(fields: JsonFields): string | null {
  const given = fields.get('PSK', 'string') ?? ''
  if (given === '') return null
  const key = parseWireguardKey(given)
  if (key === null) throw fields.refusal('PSK', 'must be 32 bytes in base64, as `wg genpsk` prints them')
  return key === ZERO_KEY ? null : key
}
