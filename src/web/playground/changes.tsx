// The panels that change the cluster: a host, a lease, a pod, or the underlay.
import { useState } from 'preact/hooks'
import { BACKENDS, type BackendRow } from '../../config/backend-rows.ts'
import { Choice } from '../page/elements.tsx'
import { useTexts } from '../page/language.tsx'
import { HEALTHY_LINK, type HostSettings, type LeaseFields, type LinkSettings, RANGES } from '../simulation/scenario.ts'
import type { Texts } from '../texts/languages.ts'
import { type Fields, Form, optionsOf, Panel } from './form.tsx'
import { FIRST_PING, type Session } from './session.ts'

function hostFields({ terms, playground: { host } }: Texts, { protocol, nextHop }: BackendRow): Fields<HostSettings> {
  return {
    mtuBytes: { label: host.mtu, range: RANGES.mtuBytes },
    ...(protocol === 'udp' && {
      port: { label: host.port, range: RANGES.port },
      sourceCheck: { label: host.sourceCheck, options: optionsOf(['strict', 'peer', 'off']) },
    }),
    ...(nextHop === 'vtep-mac' && {
      vni: { label: 'VNI', range: RANGES.vni },
      mac: { label: terms.vtepMac, fillsRow: true },
    }),
  }
}

function leaseFields({ terms }: Texts, { nextHop }: BackendRow): Fields<LeaseFields> {
  return {
    subnet: { label: terms.subnet, fillsRow: true },
    publicIp: { label: terms.publicAddress, fillsRow: true },
    ...(nextHop === 'vtep-mac' && { mac: { label: terms.vtepMac, fillsRow: true } }),
  }
}

function linkFields({ playground: { underlay } }: Texts, { protocol }: BackendRow): Fields<LinkSettings> {
  return {
    lossPercent: { label: underlay.lose, range: RANGES.percent },
    duplicatePercent: { label: underlay.duplicate, range: RANGES.percent },
    reorderPercent: { label: underlay.reorder, range: RANGES.percent },
    corruptPercent: { label: underlay.corrupt, range: RANGES.percent },
    mtuBytes: { label: underlay.mtu, range: RANGES.mtuBytes },
    ...(protocol === 'udp' && {
      isBlocked: {
        label: underlay.firewall,
        options: [
          [false, underlay.open],
          [true, underlay.blocked],
        ],
      },
    }),
  }
}

const hostNames = ({ cluster }: Session) => cluster.hosts.map(({ name }) => name)

const backendIn = ({ simulation }: Session) => BACKENDS[simulation.scenario.setup.encapsulation]

/** During an exercise the forms are blank, because their present values would reveal the fault. */
function disclosed<T>(session: Session, values: Partial<T>): Partial<T> {
  return session.isExercise ? {} : values
}

export function HostPanel({ session }: { session: Session }) {
  const texts = useTexts()
  const { terms, playground } = texts
  const { simulation } = session
  const [host, setHost] = useState(hostNames(session)[1]!)
  return (
    <Panel title={playground.host.title} about={playground.host.about} views={['tables', 'topology']}>
      <Choice label={terms.host} value={host} options={optionsOf(hostNames(session))} onChange={setHost} />
      <Form<HostSettings>
        key={host}
        fields={hostFields(texts, backendIn(session))}
        values={disclosed(session, simulation.settingsOf(host))}
        submit={terms.apply}
        needsEdit
        onSubmit={(edits) => session.apply({ kind: 'configure', host, ...edits })}
      />
    </Panel>
  )
}

export function LeasePanel({ session }: { session: Session }) {
  const texts = useTexts()
  const { terms, playground } = texts
  const [host, setHost] = useState(hostNames(session)[1]!)
  const lease = session.cluster.leases.find((row) => row.host === host)
  const renew = () => session.apply({ kind: 'renew-lease', host })
  return (
    <Panel title={playground.lease.title} about={playground.lease.about} views={['leases']}>
      <Choice label={terms.host} value={host} options={optionsOf(hostNames(session))} onChange={setHost} />
      {lease === undefined && !session.isExercise ? (
        <Form key={host} fields={{}} values={{}} submit={playground.lease.renew} onSubmit={renew}>
          <p class="play-full-row">{playground.lease.none(host)}</p>
        </Form>
      ) : (
        <Form<LeaseFields>
          key={host}
          fields={leaseFields(texts, backendIn(session))}
          values={disclosed(session, lease ?? {})}
          submit={terms.apply}
          needsEdit
          buttons={{
            [playground.lease.expire]: () => session.apply({ kind: 'expire-lease', host }),
            [playground.lease.renew]: renew,
          }}
          onSubmit={(edits) => session.apply({ kind: 'edit-lease', host, ...edits })}
        />
      )}
    </Panel>
  )
}

export function PodPanel({ session }: { session: Session }) {
  const { terms, playground } = useTexts()
  const [pod, setPod] = useState(FIRST_PING.from)
  const names = session.cluster.hosts.flatMap(({ pods }) => pods.map(({ name }) => name))
  return (
    <Panel title={playground.pod.title} about={playground.pod.about}>
      <Choice label={playground.pod.pod} value={pod} options={optionsOf(names)} onChange={setPod} />
      <Form<{ address: string }>
        key={pod}
        fields={{ address: { label: playground.pod.source, fillsRow: true } }}
        values={disclosed(session, { address: session.simulation.sourceOf(pod) })}
        submit={terms.apply}
        needsEdit
        onSubmit={(edits) => session.apply({ kind: 'pod-source', pod, address: edits.address! })}
      />
    </Panel>
  )
}

export function UnderlayPanel({ session }: { session: Session }) {
  const texts = useTexts()
  const { terms, playground } = texts
  const [from, setFrom] = useState(hostNames(session)[0]!)
  const [to, setTo] = useState(hostNames(session)[1]!)
  const options = [...optionsOf(hostNames(session)), ['*', playground.underlay.everyHost] as const]
  const change = (settings: Partial<LinkSettings>) => session.apply({ kind: 'link', from, to, ...settings })
  return (
    <Panel title={playground.underlay.title} about={playground.underlay.about} views={['traffic']}>
      <div class="play-grid">
        <Choice label={playground.underlay.leaving} value={from} options={options} onChange={setFrom} />
        <Choice label={playground.underlay.entering} value={to} options={options} onChange={setTo} />
      </div>
      {from === to && from !== '*' ? (
        <p>{playground.underlay.chooseTwo}</p>
      ) : (
        <Form<LinkSettings>
          key={`${from} ${to}`}
          fields={linkFields(texts, backendIn(session))}
          values={disclosed(session, commonSettings(session, from, to))}
          submit={terms.apply}
          needsEdit
          buttons={session.isExercise ? {} : { [playground.underlay.heal]: () => change(HEALTHY_LINK) }}
          onSubmit={change}
        />
      )}
    </Panel>
  )
}

/** Returns the settings in which all selected links agree. */
function commonSettings(session: Session, from: string, to: string): Partial<LinkSettings> {
  const expand = (host: string) => (host === '*' ? hostNames(session) : [host])
  const links = expand(from).flatMap((sender) =>
    expand(to)
      .filter((receiver) => receiver !== sender)
      .map((receiver) => session.simulation.linkOf(sender, receiver)),
  )
  return Object.fromEntries(
    Object.entries(links[0]!).filter(([name, value]) =>
      links.every((link) => link[name as keyof LinkSettings] === value),
    ),
  )
}
