// The imagined packet of Why and of the map: read from the URL hash, and chosen with a row of controls.

import { useContext } from 'preact/hooks'
import { formatAddress, parseIpAddress } from '../../../../dataplane/index.ts'
import { splitPort } from '../../../base/text.ts'
import { type ClusterHost, type ClusterSnapshot, tunnelHolderOf, type WhyQuestion } from '../cluster.ts'
import { DEFAULT_QUESTION_PORTS, DEFAULT_SIMULATED_PORTS } from '../question-port.ts'
import { Button, Choice, TextField } from './elements.tsx'
import { setHash, useHash } from './hooks.ts'
import { useTexts } from './language.tsx'
import { LatestOverview, PING_BYTES, questionOfFailure } from './node-overview.ts'
import { LatestVerdict } from './verdict.tsx'

const QUESTION_KEYS = ['from', 'to', 'protocol', 'port', 'size', 'df']
/** For `setHash`. */
export const NO_QUESTION = Object.fromEntries(QUESTION_KEYS.map((key) => [key, null]))
const SIZES = [28, 65_535] as const
const PORTS = [1, 65_535] as const

/** Stands inside an element of the class `controls`. */
export function QuestionFields({ question, cluster }: { question: WhyQuestion; cluster: ClusterSnapshot }) {
  const { why, terms, playground } = useTexts()
  const hash = useHash()
  const { from, to, protocol, port, sizeBytes } = question
  const defaultPorts = cluster.kind === 'simulation' ? DEFAULT_SIMULATED_PORTS : DEFAULT_QUESTION_PORTS
  const change = (values: Readonly<Record<string, string>>) => {
    // The other fields may be those of a failure, or of the last packet, which the link does not have yet.
    if (cluster.kind !== 'lab' && !hasQuestion(hash)) setQuestion(question)
    // The endpoint belongs to the connection that was seen.
    const losesEndpoint = question.endpoint !== undefined && !('size' in values)
    setHash(losesEndpoint ? { ...values, endpoint: '' } : values)
  }
  const changeDestination = (text: string) => {
    const typed = splitPort(text)
    if (typed === null) return change({ to: text })
    change({ to: typed.host, port: typed.port, protocol: protocol === 'icmp' ? 'tcp' : protocol })
  }
  return (
    <>
      <Endpoint label={terms.from} value={from} cluster={cluster} onChange={(from) => change({ from })} />
      <Button text="⇄" aria-label={why.swap} title={why.swap} onClick={() => change({ from: to, to: from })} />
      <Endpoint label={terms.to} value={to} cluster={cluster} onChange={changeDestination} />
      <Choice
        label={terms.protocol}
        value={protocol}
        options={PROTOCOL_OPTIONS}
        onChange={(protocol) => change({ protocol })}
      />
      {protocol !== 'icmp' && (
        <TextField
          label={terms.port}
          size={5}
          value={port || `${defaultPorts[protocol]}`}
          onChange={(port) => change({ port })}
        />
      )}
      <TextField
        label={terms.size}
        size={5}
        value={hash.get('size') ?? `${sizeBytes}`}
        onChange={(size) => change({ size })}
      />
      {cluster.kind === 'simulation' && (
        <Choice
          label={playground.send.dontFragment}
          value={question.mayFragment ? 'clear' : 'set'}
          options={[
            ['set', playground.send.set],
            ['clear', playground.send.clear],
          ]}
          onChange={(df) => change({ df })}
        />
      )}
    </>
  )
}

export function setQuestion({ from, to, protocol, port, sizeBytes, endpoint = '', mayFragment }: WhyQuestion): void {
  setHash({ from, to, protocol, port: port ?? '', size: `${sizeBytes}`, endpoint, df: mayFragment ? 'clear' : null })
}

/**
 * Without a question in the link, asks about what fails on a node, about the last packet of a simulation, or else for a ping
 * between the first two hosts' pods.
 */
export function useQuestion(cluster: ClusterSnapshot): WhyQuestion {
  const hash = useHash()
  const failure = questionOfFailure(useContext(LatestOverview).overview, useContext(LatestVerdict))
  const obvious = failure ?? cluster.lastSent
  if (obvious !== undefined && !hasQuestion(hash)) return obvious
  const [first = '', second = ''] = cluster.hosts.flatMap((host) => endpointsOf(host, cluster)[0]?.[0] ?? [])
  const endpoint = cluster.kind === 'node' ? hash.get('endpoint') : null
  return {
    from: hash.get('from') ?? cluster.demoPing?.from ?? first,
    to: hash.get('to') ?? cluster.demoPing?.to ?? second,
    protocol: PROTOCOL_OPTIONS.find(([name]) => name === hash.get('protocol'))?.[0] ?? 'icmp',
    port: hash.get('port') ?? '',
    sizeBytes: wholeNumber(hash.get('size') ?? `${PING_BYTES}`),
    ...(endpoint && { endpoint }),
    ...(hash.get('df') === 'clear' && { mayFragment: true }),
  }
}

export function isWithin(value: number, [least, most]: readonly [number, number]): boolean {
  return value >= least && value <= most
}

export function wholeNumber(text: string): number {
  return /^\d+$/.test(text) ? Number(text) : Number.NaN
}

/** Returns why the question cannot be asked, with the label of its field; `undefined` if it can. */
export function useQuestionProblem(question: WhyQuestion, { kind, hosts }: ClusterSnapshot): string | undefined {
  const { terms } = useTexts()
  const { from, to, protocol, port = '', sizeBytes } = question
  const outside = (label: string, value: number, range: readonly [number, number]) =>
    isWithin(value, range) ? undefined : terms.mustBe(label, terms.formats.wholeNumber(...range))
  // The snapshot of a node has only some of the names that its server knows.
  const isKnown = (text: string) =>
    text === '' ||
    parseIpAddress(text) !== null ||
    hosts.some((host) => [host, ...host.pods].some(({ name }) => name === text))
  const unknown = (label: string, text: string) =>
    kind === 'node' || isKnown(text) ? undefined : terms.mustBe(label, terms.formats.endpoint(text))
  return (
    unknown(terms.from, from) ??
    unknown(terms.to, to) ??
    (protocol === 'icmp' || port === '' ? undefined : outside(terms.port, wholeNumber(port), PORTS)) ??
    outside(terms.size, sizeBytes, SIZES)
  )
}

export function hasQuestion(hash: URLSearchParams): boolean {
  return QUESTION_KEYS.some((key) => hash.has(key))
}

/** A node knows only its own pods. Of each host it offers the address of the tunnel device, or else that of the bridge. */
function endpointsOf(host: ClusterHost, { kind, hosts }: ClusterSnapshot): (readonly [value: string, text: string])[] {
  if (kind !== 'node') return [...host.pods, host].map(({ name }) => [name, name])
  const offset = tunnelHolderOf(hosts[0]!) === undefined ? 1 : 0
  const ofHost = host.subnets.map((subnet) => {
    const base = parseIpAddress(subnet.split('/')[0]!)!
    return formatAddress(typeof base === 'bigint' ? base + BigInt(offset) : base + offset)
  })
  return [...host.pods, { name: host.name, addresses: ofHost }].flatMap(({ name, addresses }) =>
    addresses.map((address) => [address, name === address ? name : `${address} (${name})`] as const),
  )
}

function Endpoint(props: { label: string; value: string; cluster: ClusterSnapshot; onChange(value: string): void }) {
  const { why, terms } = useTexts()
  const { label, value, cluster, onChange } = props
  const options = cluster.hosts.flatMap((host) => endpointsOf(host, cluster))
  const isMember = options.some(([option]) => option === value)
  return (
    <>
      <Choice
        label={label}
        value={isMember ? value : ''}
        options={[...options, ['', terms.anAddress]]}
        onChange={onChange}
      />
      {!isMember && <TextField label={why.addressOf(label)} size={15} value={value} onChange={onChange} />}
    </>
  )
}

export const PROTOCOL_OPTIONS = [
  ['icmp', 'ping (ICMP)'],
  ['tcp', 'TCP'],
  ['udp', 'UDP'],
] as const
