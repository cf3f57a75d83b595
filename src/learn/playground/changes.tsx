// The forms that change the cluster: a host, a lease, a pod, or the underlay.

import { useState } from 'preact/hooks'
import { BACKENDS, type BackendRow } from '../../config/backend-rows.ts'
import { Choice, optionsOf } from '../../tools/web/page/elements.tsx'
import { useTexts } from '../../tools/web/page/language.tsx'
import type { EditTarget } from '../../tools/web/page/picture/box.ts'
import type { Texts } from '../../tools/web/texts/languages.ts'
import { HEALTHY_LINK, type HostSettings, type LeaseFields, type LinkSettings, RANGES } from '../simulation/scenario.ts'
import { either, type Fields, Form } from './form.tsx'
import type { Session } from './session.ts'

function hostFields({ terms, playground: { host } }: Texts, { protocol, nextHop }: BackendRow): Fields<HostSettings> {
  return {
    mtuBytes: { label: host.mtu, range: RANGES.mtuBytes },
    ...(protocol === 'udp' && {
      port: { label: host.port, range: RANGES.port },
      sourceCheck: { label: host.sourceCheck, options: optionsOf(['strict', 'peer', 'off']) },
    }),
    ...(nextHop === 'vtep-mac' && {
      vni: { label: 'VNI', range: RANGES.vni },
      mac: { label: terms.vtepMac, format: 'mac', fillsRow: true },
    }),
  }
}

function leaseFields({ terms }: Texts, { nextHop }: BackendRow): Fields<LeaseFields> {
  return {
    subnet: { label: terms.subnet, format: 'subnet', fillsRow: true },
    publicIp: { label: terms.publicAddress, format: 'address', fillsRow: true },
    ...(nextHop === 'vtep-mac' && { mac: { label: terms.vtepMac, format: 'mac', fillsRow: true } }),
  }
}

function linkFields({ playground: { underlay } }: Texts, { protocol }: BackendRow): Fields<LinkSettings> {
  return {
    ...(protocol === 'udp' && {
      isBlocked: { label: underlay.firewall, options: either(underlay.open, underlay.blocked) },
    }),
    mtuBytes: { label: underlay.mtu, range: RANGES.mtuBytes },
    lossPercent: { label: underlay.lose, range: RANGES.percent },
    duplicatePercent: { label: underlay.duplicate, range: RANGES.percent },
    reorderPercent: { label: underlay.reorder, range: RANGES.percent },
    corruptPercent: { label: underlay.corrupt, range: RANGES.percent },
  }
}

const hostNames = ({ cluster }: Session) => cluster.hosts.map(({ name }) => name)

const backendIn = ({ simulation }: Session) => BACKENDS[simulation.scenario.setup.encapsulation]

/** During an exercise a form is blank if it has values that the map does not show, which would reveal the fault. */
function disclosed<T>(session: Session, values: Partial<T>): Partial<T> {
  return session.isExercise ? {} : values
}

export function ChangeForm({ session, target }: { session: Session; target: EditTarget }) {
  switch (target.kind) {
    case 'host':
      return <HostForm session={session} host={target.host} />
    case 'lease':
      return <LeaseForm session={session} host={target.host} />
    case 'pod':
      return <PodForm session={session} pod={target.pod} />
    case 'link':
      return <LinkForm session={session} pressed={target} />
  }
}

function Heading({ title, about }: { title: string; about: string }) {
  return (
    <>
      <h2 id="editor-title">{title}</h2>
      <p class="dim">{about}</p>
    </>
  )
}

function HostForm({ session, host }: { session: Session; host: string }) {
  const texts = useTexts()
  const { playground } = texts
  const { simulation } = session
  return (
    <>
      <Heading title={playground.host.title(host)} about={playground.host.about} />
      <Form<HostSettings>
        fields={hostFields(texts, backendIn(session))}
        values={disclosed(session, simulation.settingsOf(host))}
        onSubmit={(edits) => session.apply({ kind: 'configure', host, ...edits })}
      />
    </>
  )
}

function LeaseForm({ session, host }: { session: Session; host: string }) {
  const texts = useTexts()
  const { playground } = texts
  const lease = session.cluster.leases.find((row) => row.host === host)
  const renew = () => session.apply({ kind: 'renew-lease', host })
  return (
    <>
      <Heading title={playground.lease.title(host)} about={playground.lease.about} />
      {lease === undefined ? (
        <Form fields={{}} values={{}} submit={playground.lease.renew} onSubmit={renew}>
          <p class="play-full-row">{playground.lease.none(host)}</p>
        </Form>
      ) : (
        <Form<LeaseFields>
          fields={leaseFields(texts, backendIn(session))}
          values={lease}
          buttons={{
            [playground.lease.expire]: () => session.apply({ kind: 'expire-lease', host }),
            [playground.lease.renew]: renew,
          }}
          onSubmit={(edits) => session.apply({ kind: 'edit-lease', host, ...edits })}
        />
      )}
    </>
  )
}

function PodForm({ session, pod }: { session: Session; pod: string }) {
  const { playground } = useTexts()
  return (
    <>
      <Heading title={playground.pod.title(pod)} about={playground.pod.about} />
      <Form<{ address: string }>
        fields={{ address: { label: playground.pod.source, format: 'address', fillsRow: true } }}
        values={disclosed(session, { address: session.simulation.sourceOf(pod) })}
        onSubmit={(edits) => session.apply({ kind: 'pod-source', pod, address: edits.address! })}
      />
    </>
  )
}

function LinkForm({ session, pressed }: { session: Session; pressed: { from: string; to: string } }) {
  const texts = useTexts()
  const { playground } = texts
  const [from, setFrom] = useState(pressed.from)
  const [to, setTo] = useState(pressed.to)
  const options = [...optionsOf(hostNames(session)), ['*', playground.underlay.everyHost] as const]
  const change = (settings: Partial<LinkSettings>) => session.apply({ kind: 'link', from, to, ...settings })
  return (
    <>
      <Heading title={playground.underlay.title} about={playground.underlay.about} />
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
          buttons={session.isExercise ? {} : { [playground.underlay.heal]: () => change(HEALTHY_LINK) }}
          onSubmit={change}
        />
      )}
    </>
  )
}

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
