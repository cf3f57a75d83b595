// The imagined packet of Why and of the map: read from the URL hash, and chosen with a row of controls.

import { formatAddress, parseIpAddress } from '../../../dataplane/index.ts'
import { type ClusterSnapshot, type HostSnapshot, tunnelHolderOf, type WhyQuestion } from '../cluster.ts'
import { DEFAULT_QUESTION_PORTS, DEFAULT_SIMULATED_PORTS } from '../question-port.ts'
import { Choice, TextField } from './elements.tsx'
import { setHash } from './hooks.ts'
import { useTexts } from './language.tsx'
import { PROTOCOL_OPTIONS } from './wording.ts'

const PING_BYTES = 84

/** Stands inside an element of the class `controls`. */
export function QuestionFields({ question, cluster }: { question: WhyQuestion; cluster: ClusterSnapshot }) {
  const { why, terms } = useTexts()
  const { from, to, protocol, port, sizeBytes } = question
  const defaultPorts = cluster.kind === 'simulation' ? DEFAULT_SIMULATED_PORTS : DEFAULT_QUESTION_PORTS
  return (
    <>
      <Endpoint label={terms.from} value={from} cluster={cluster} onChange={(from) => setHash({ from })} />
      <button type="button" aria-label={why.swap} title={why.swap} onClick={() => setHash({ from: to, to: from })}>
        ⇄
      </button>
      <Endpoint label={terms.to} value={to} cluster={cluster} onChange={(to) => setHash({ to })} />
      <Choice
        label={terms.protocol}
        value={protocol}
        options={PROTOCOL_OPTIONS}
        onChange={(protocol) => setHash({ protocol })}
      />
      {protocol !== 'icmp' && (
        <TextField
          label={terms.port}
          size={5}
          value={port || `${defaultPorts[protocol]}`}
          onChange={(port) => setHash({ port })}
        />
      )}
      <TextField label={terms.size} size={5} value={`${sizeBytes}`} onChange={(size) => setHash({ size })} />
    </>
  )
}

/** Without a question in the link, asks for a ping between the first two hosts' pods. */
export function questionOf(hash: URLSearchParams, cluster: ClusterSnapshot): WhyQuestion {
  const [first = '', second = ''] = cluster.hosts.flatMap((host) => endpointsOf(host, cluster).slice(0, 1))
  return {
    from: hash.get('from') ?? first,
    to: hash.get('to') ?? second,
    protocol: PROTOCOL_OPTIONS.find(([name]) => name === hash.get('protocol'))?.[0] ?? 'icmp',
    port: hash.get('port') ?? '',
    sizeBytes: Number.parseInt(hash.get('size') ?? '', 10) || PING_BYTES,
  }
}

/** A daemon knows no pods. It offers the address of its tunnel device, and that which the first pod of a subnet gets. */
function endpointsOf(host: HostSnapshot, { kind }: ClusterSnapshot): string[] {
  if (kind !== 'node') return [...host.pods, host].map(({ name }) => name)
  const hasTunnel = tunnelHolderOf(host) !== undefined
  return host.subnets.flatMap((subnet) => {
    const base = parseIpAddress(subnet.split('/')[0]!)!
    const firstPod = formatAddress(typeof base === 'bigint' ? base + 2n : base + 2)
    return hasTunnel ? [formatAddress(base), firstPod] : [firstPod]
  })
}

function Endpoint(props: { label: string; value: string; cluster: ClusterSnapshot; onChange(value: string): void }) {
  const { why, terms } = useTexts()
  const { label, value, cluster, onChange } = props
  const names = cluster.hosts.flatMap((host) => endpointsOf(host, cluster))
  const isMember = names.includes(value)
  return (
    <>
      <Choice
        label={label}
        value={isMember ? value : ''}
        options={[...names.map((name) => [name, name] as const), ['', terms.anAddress]]}
        onChange={onChange}
      />
      {!isMember && <TextField label={why.addressOf(label)} size={15} value={value} onChange={onChange} />}
    </>
  )
}
