// Actions and settings in words.
import type { Texts } from '../texts/languages.ts'
import type { Action, HostSettings, LeaseFields, LinkSettings, Send } from './scenario.ts'

type Settings = HostSettings & LeaseFields & LinkSettings

/** Returns `MTU 1400`, `5 % lost`, … for the settings that are present. */
export function settingTexts(settings: Partial<Settings>, { simulation }: Texts): string[] {
  return Object.entries(settings).flatMap(([key, value]) => simulation.settings[key as keyof Settings]?.(value) ?? [])
}

/** Returns one line: `ping pod1.1 → pod2.1, 84 bytes`. */
export function actionText(action: Action, texts: Texts): string {
  const { actions } = texts.simulation
  const changed = (subject: string, settings: Partial<Settings>) =>
    texts.terms.labelled(subject, texts.terms.list(settingTexts(settings, texts)) || actions.noChange)
  const hosts = (name: string) => (name === '*' ? actions.allHosts : name)
  switch (action.kind) {
    case 'send':
      return sendText(action, texts)
    case 'configure':
      return changed(action.host, action)
    case 'edit-lease':
      return changed(actions.leaseOf(action.host), action)
    case 'expire-lease':
      return actions.expires(action.host)
    case 'renew-lease':
      return actions.renews(action.host)
    case 'link':
      return changed(`${hosts(action.from)} → ${hosts(action.to)}`, action)
    case 'pod-source':
      return actions.sendsFrom(action.pod, action.address)
  }
}

const PROTOCOLS = { icmp: 'ping', tcp: 'TCP', udp: 'UDP' } as const
const TCP_HEADERS_BYTES = 40

function sendText(send: Send, { simulation: { actions }, engine }: Texts): string {
  const { protocol, from, to, sizeBytes, count = 1, mayFragment = false } = send
  const size = protocol === 'tcp' && sizeBytes <= TCP_HEADERS_BYTES ? actions.handshake : engine.trace.bytes(sizeBytes)
  return actions.send(`${count > 1 ? `${count} × ` : ''}${PROTOCOLS[protocol]} ${from} → ${to}`, size, mayFragment)
}
