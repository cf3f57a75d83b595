// Actions and settings in words.
import type { Action, HostSettings, LeaseFields, LinkSettings, Send } from './scenario.ts'

type Settings = HostSettings & LeaseFields & LinkSettings

const TEXTS: Readonly<Record<keyof Settings, (value: unknown) => string>> = {
  mtuBytes: (value) => `MTU ${value}`,
  vni: (value) => `VNI ${value}`,
  port: (value) => `port ${value}`,
  sourceCheck: (value) => `source check ${value}`,
  mac: (value) => `MAC ${value}`,
  subnet: (value) => `subnet ${value}`,
  publicIp: (value) => `public address ${value}`,
  lossPercent: (value) => `${value} % lost`,
  duplicatePercent: (value) => `${value} % duplicated`,
  reorderPercent: (value) => `${value} % reordered`,
  corruptPercent: (value) => `${value} % corrupted`,
  isBlocked: (value) => (value ? 'tunnel port blocked' : 'tunnel port open'),
}

/** Returns `MTU 1400`, `5 % lost`, … for the settings that are present. */
export function settingTexts(settings: Partial<Settings>): string[] {
  return Object.entries(settings).flatMap(([key, value]) => TEXTS[key as keyof Settings]?.(value) ?? [])
}

/** Returns one line: `ping pod1.1 → pod2.1, 84 bytes`. */
export function actionText(action: Action): string {
  const list = (settings: Partial<Settings>) => settingTexts(settings).join(', ') || 'no change'
  const hosts = (name: string) => (name === '*' ? 'all hosts' : name)
  switch (action.kind) {
    case 'send':
      return sendText(action)
    case 'configure':
      return `${action.host}: ${list(action)}`
    case 'edit-lease':
      return `lease of ${action.host}: ${list(action)}`
    case 'expire-lease':
      return `the lease of ${action.host} expires`
    case 'renew-lease':
      return `${action.host} renews its lease`
    case 'link':
      return `${hosts(action.from)} → ${hosts(action.to)}: ${list(action)}`
    case 'pod-source':
      return `${action.pod} sends from ${action.address}`
  }
}

const PROTOCOLS = { icmp: 'ping', tcp: 'TCP', udp: 'UDP' } as const
const TCP_HEADERS_BYTES = 40

function sendText({ protocol, from, to, sizeBytes, count = 1, mayFragment }: Send): string {
  const size = protocol === 'tcp' && sizeBytes <= TCP_HEADERS_BYTES ? 'handshake' : `${sizeBytes} bytes`
  return `${count > 1 ? `${count} × ` : ''}${PROTOCOLS[protocol]} ${from} → ${to}, ${size}${mayFragment ? ', DF clear' : ''}`
}
