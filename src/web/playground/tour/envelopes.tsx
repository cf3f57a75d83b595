// A packet as nested envelopes: each header encloses what follows it.
import './envelopes.css'
import type { StopHeader } from '../../../tools/why/way/stop.ts'
import { useTexts } from '../../page/language.tsx'
import type { Texts } from '../../texts/languages.ts'
import { Value } from './value.tsx'

/** The fields that the tour explains, each with the part of the sending host that gives it its value. */
export const FIELD_ORIGINS = {
  outerSource: 'nic',
  outerDestination: 'fdb',
  port: 'tunnel',
  vni: 'tunnel',
  sourceMac: 'tunnel',
  destinationMac: 'arp',
  source: 'pod',
  destination: 'route',
} as const
export type FieldName = keyof typeof FIELD_ORIGINS

interface EnvelopesProps {
  readonly headers: readonly StopHeader[]
  readonly chosen?: FieldName | undefined
  /** Makes each field a button. */
  readonly onChoose?: ((field: FieldName) => void) | undefined
}

export function Envelopes({ headers: [header, ...inner], chosen, onChoose }: EnvelopesProps) {
  const { packet } = useTexts().tour
  if (header === undefined || header.layer === 'data') return null
  return (
    <div class="envelope" data-part={header.part} data-layer={header.layer}>
      <div class="envelope-face">
        <b>{envelopeTitle(header, packet)}</b>
        {fieldsIn(header).map(([name, value]) => {
          const content = (
            <>
              <span>{packet.labels[name]}</span> <Value text={value} />
            </>
          )
          return onChoose === undefined ? (
            <span key={name} class="envelope-field">
              {content}
            </span>
          ) : (
            <button
              key={name}
              type="button"
              class="envelope-field"
              aria-pressed={name === chosen}
              onClick={() => onChoose(name)}
            >
              {content}
            </button>
          )
        })}
      </div>
      <Envelopes headers={inner} chosen={chosen} onChoose={onChoose} />
    </div>
  )
}

export function envelopeTitle({ layer, part }: StopHeader, words: Texts['tour']['packet']): string {
  if (layer === 'ipv4') return part === 'tunnel' ? words.outerIp : 'IP'
  if (layer === 'ethernet') return part === 'tunnel' ? words.innerEthernet : words.linkEthernet
  return layer === 'icmp' ? 'ping' : layer.toUpperCase()
}

function fieldsIn(header: StopHeader): [FieldName, string][] {
  if (header.part === 'link') return []
  switch (header.layer) {
    case 'ipv4':
      return [
        [header.part === 'tunnel' ? 'outerSource' : 'source', header.source],
        [header.part === 'tunnel' ? 'outerDestination' : 'destination', header.destination],
      ]
    case 'ethernet':
      return [
        ['sourceMac', header.source ?? ''],
        ['destinationMac', header.destination ?? ''],
      ]
    case 'udp':
      return [['port', `${header.destinationPort}`]]
    case 'vxlan':
      return [['vni', `${header.vni}`]]
    default:
      return []
  }
}
