// The Why view: the path of an imagined packet and of its reply, with every decision on it.
import { useState } from 'preact/hooks'
import { formatAddress, parseIpAddress } from '../../../dataplane/index.ts'
import type { Decision } from '../../tools/why/course.ts'
import type { WhyAnswer, WhyLeg } from '../../tools/why/walk.ts'
import { conclusionOf, decisionPlace, headingOf } from '../../tools/why/wording.ts'
import type { ClusterSnapshot, HostSnapshot, WhyQuestion } from '../cluster.ts'
import type { ClusterSource } from '../source.ts'
import { wordFor } from '../texts/translation.ts'
import { Card, Choice, Problem, TextField } from './elements.tsx'
import { revisionOf, setHash, useAnswer, useHash, useIsWhyOff } from './hooks.ts'
import { Reported, useTexts } from './language.tsx'
import { PROTOCOL_OPTIONS } from './wording.ts'

const PING_BYTES = 84
const SIGNS = { passed: '✓', stopped: '✗', unknown: '?', 'out-of-sight': '–' } as const
const WORST_FIRST = ['stopped', 'unknown', 'out-of-sight', 'passed'] as const
const RESULTS = { yes: 'passed', no: 'stopped', unknown: 'unknown', 'not-here': 'out-of-sight' } as const

interface WhyProps {
  readonly source: ClusterSource
  readonly cluster: ClusterSnapshot
}

export function WhyView(props: WhyProps) {
  const { why } = useTexts()
  return useIsWhyOff() ? <p>{why.switchedOff}</p> : <Inquiry {...props} />
}

function Inquiry({ source, cluster }: WhyProps) {
  const { why, terms } = useTexts()
  const question = questionOf(useHash(), cluster)
  const { from, to, protocol, sizeBytes } = question
  const [repeats, setRepeats] = useState(0)
  const ask = async () => (from === '' || to === '' ? null : source.why(question))
  const { value, problem, isLoading } = useAnswer(ask, JSON.stringify(question), revisionOf(cluster, repeats))
  return (
    <div class="stack">
      <div class="controls">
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
        <TextField label={terms.size} size={5} value={`${sizeBytes}`} onChange={(size) => setHash({ size })} />
        {cluster.kind !== 'simulation' && (
          <button type="button" onClick={() => setRepeats(repeats + 1)}>
            {why.askAgain}
          </button>
        )}
        <p class="dim">{isLoading ? why.reading : why.nothingSent}</p>
      </div>
      <Problem text={problem} />
      <div role="status" aria-busy={isLoading}>
        {value === null ? why.typeAddress : value && <Verdict answer={value} />}
      </div>
      {value?.legs.map((leg) => (
        <Leg key={leg.name} leg={leg} />
      ))}
    </div>
  )
}

/** Without a question in the link, asks for a ping between the first two hosts' pods. */
function questionOf(hash: URLSearchParams, cluster: ClusterSnapshot): WhyQuestion {
  const [first = '', second = ''] = cluster.hosts.flatMap((host) => endpointsOf(host, cluster).slice(0, 1))
  return {
    from: hash.get('from') ?? first,
    to: hash.get('to') ?? second,
    protocol: PROTOCOL_OPTIONS.find(([name]) => name === hash.get('protocol'))?.[0] ?? 'icmp',
    sizeBytes: Number.parseInt(hash.get('size') ?? '', 10) || PING_BYTES,
  }
}

/** A daemon knows no pods. It offers the address of its tunnel device, and that which the first pod of a subnet gets. */
function endpointsOf(host: HostSnapshot, { kind }: ClusterSnapshot): string[] {
  if (kind !== 'node') return [...host.pods, host].map(({ name }) => name)
  const hasTunnel = ['userspace', 'kernel', 'wireguard'].includes(host.dataplane)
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

function Verdict({ answer }: { answer: WhyAnswer }) {
  const { words } = useTexts().why
  const [conclusion = '', ...notes] = conclusionOf(answer, words)
  return (
    <div class="why-verdict" data-result={RESULTS[answer.verdict]}>
      <strong>{words.verdicts[answer.verdict]}</strong>
      <div>
        <b>
          <Reported text={conclusion} />
        </b>
        {notes.map((note, index) => (
          <div key={index}>
            <Reported text={note} />
          </div>
        ))}
      </div>
    </div>
  )
}

function Leg({ leg }: { leg: WhyLeg }) {
  const { why } = useTexts()
  return (
    <Card title={headingOf(leg, why.words)}>
      <ol class="why-path">
        {placesOf(leg.decisions).map((decisions, index) => {
          const worst = WORST_FIRST.find((wanted) => decisions.some(({ result }) => result === wanted))!
          return (
            <li key={index}>
              <b class="why-place" data-result={worst}>
                <Sign result={worst} /> {decisionPlace(decisions[0]!, why.words)}
              </b>
              <dl>
                {decisions.map(({ step, result, text }, row) => (
                  <div key={row} class={result === 'stopped' || result === 'unknown' ? 'bad' : ''}>
                    <dt>
                      <Sign result={result} /> {wordFor(why.steps, step)}
                    </dt>
                    <dd>
                      <Reported text={text} />
                    </dd>
                  </div>
                ))}
              </dl>
            </li>
          )
        })}
      </ol>
    </Card>
  )
}

function Sign({ result }: { result: Decision['result'] }) {
  const { why } = useTexts()
  return (
    <span role="img" aria-label={why.results[result]}>
      {SIGNS[result]}
    </span>
  )
}

/** Groups consecutive decisions at the same place. */
function placesOf(decisions: readonly Decision[]): Decision[][] {
  const places: Decision[][] = []
  for (const decision of decisions) {
    if (places.at(-1)?.[0]?.where !== decision.where) places.push([])
    places.at(-1)!.push(decision)
  }
  return places
}
