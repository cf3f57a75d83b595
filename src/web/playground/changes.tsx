// The panels that change the cluster: a host, a lease, a pod, the underlay, or all of it.
import { useState } from 'preact/hooks'
import { Choice } from '../page/elements.tsx'
import {
  HEALTHY_LINK,
  type HostSettings,
  type LeaseFields,
  type LinkSettings,
  RANGES,
  type Setup,
} from '../simulation/scenario.ts'
import { type Fields, Form, optionsOf, Panel } from './form.tsx'
import { FIRST_PING, type Session } from './session.ts'

const UDP_HOST_FIELDS: Fields<HostSettings> = {
  mtuBytes: { label: 'Tunnel MTU', range: RANGES.mtuBytes },
  port: { label: 'UDP port', range: RANGES.port },
  sourceCheck: { label: 'Source check', options: optionsOf(['strict', 'peer', 'off']) },
}
const MAC_FIELD = { label: 'VTEP MAC', fillsRow: true }
const HOST_FIELDS = {
  udp: UDP_HOST_FIELDS,
  vxlan: { ...UDP_HOST_FIELDS, vni: { label: 'VNI', range: RANGES.vni }, mac: MAC_FIELD },
}
const UDP_LEASE_FIELDS: Fields<LeaseFields> = {
  subnet: { label: 'Subnet', fillsRow: true },
  publicIp: { label: 'Public address', fillsRow: true },
}
const LEASE_FIELDS = { udp: UDP_LEASE_FIELDS, vxlan: { ...UDP_LEASE_FIELDS, mac: MAC_FIELD } }
const LINK_FIELDS: Fields<LinkSettings> = {
  lossPercent: { label: 'Lose, %', range: RANGES.percent },
  duplicatePercent: { label: 'Duplicate, %', range: RANGES.percent },
  reorderPercent: { label: 'Reorder, %', range: RANGES.percent },
  corruptPercent: { label: 'Corrupt, %', range: RANGES.percent },
  mtuBytes: { label: 'Link MTU', range: RANGES.mtuBytes },
  isBlocked: {
    label: 'Firewall',
    options: [
      [false, 'open'],
      [true, 'blocked'],
    ],
  },
}
const SETUP_FIELDS: Fields<Setup> = {
  hosts: { label: 'Hosts', range: RANGES.hosts },
  encapsulation: {
    label: 'Encapsulation',
    options: [
      ['vxlan', 'VXLAN'],
      ['udp', 'plain UDP'],
    ],
  },
}

const hostNames = ({ cluster }: Session) => cluster.hosts.map(({ name }) => name)

const isExercise = ({ simulation }: Session) => simulation.scenario.setup.exercise !== undefined

/** During an exercise the forms are blank, because their present values would reveal the fault. */
function disclosed<T>(session: Session, values: Partial<T>): Partial<T> {
  return isExercise(session) ? {} : values
}

/** Returns the edits of a form, of which there must be one. */
function atLeastOne<T extends object>(edits: T): T {
  if (Object.keys(edits).length === 0) throw new Error('Nothing to apply; change a field first.')
  return edits
}

export function HostPanel({ session }: { session: Session }) {
  const { simulation } = session
  const [host, setHost] = useState(hostNames(session)[1]!)
  return (
    <Panel title="Change a host" about="Only this host changes. Its peers are not told.">
      <Choice label="Host" value={host} options={optionsOf(hostNames(session))} onChange={setHost} />
      <Form<HostSettings>
        key={host}
        fields={HOST_FIELDS[simulation.scenario.setup.encapsulation]}
        values={disclosed(session, simulation.settingsOf(host))}
        submit="Apply"
        onSubmit={(edits) => session.apply({ kind: 'configure', host, ...atLeastOne(edits) })}
      />
    </Panel>
  )
}

export function LeasePanel({ session }: { session: Session }) {
  const [host, setHost] = useState(hostNames(session)[1]!)
  const lease = session.cluster.leases.find((row) => row.host === host)
  const renew = () => session.apply({ kind: 'renew-lease', host })
  return (
    <Panel
      title="Change a lease"
      about="Peers build their tables from leases. Renew publishes the real values of the host."
    >
      <Choice label="Host" value={host} options={optionsOf(hostNames(session))} onChange={setHost} />
      {lease === undefined && !isExercise(session) ? (
        <Form key={host} fields={{}} values={{}} submit="Renew" onSubmit={renew}>
          <p class="play-full-row">{host} has no lease.</p>
        </Form>
      ) : (
        <Form<LeaseFields>
          key={host}
          fields={LEASE_FIELDS[session.simulation.scenario.setup.encapsulation]}
          values={disclosed(session, lease ?? {})}
          submit="Apply"
          buttons={{ Expire: () => session.apply({ kind: 'expire-lease', host }), Renew: renew }}
          onSubmit={(edits) => session.apply({ kind: 'edit-lease', host, ...atLeastOne(edits) })}
        />
      )}
    </Panel>
  )
}

export function PodPanel({ session }: { session: Session }) {
  const [pod, setPod] = useState(FIRST_PING.from)
  const names = session.cluster.hosts.flatMap(({ pods }) => pods.map(({ name }) => name))
  return (
    <Panel title="Change a pod" about="A pod can write any source address. The receiving host checks it.">
      <Choice label="Pod" value={pod} options={optionsOf(names)} onChange={setPod} />
      <Form<{ address: string }>
        key={pod}
        fields={{ address: { label: 'Source address', fillsRow: true } }}
        values={disclosed(session, { address: session.simulation.sourceOf(pod) })}
        submit="Apply"
        onSubmit={(edits) => session.apply({ kind: 'pod-source', pod, address: atLeastOne(edits).address! })}
      />
    </Panel>
  )
}

export function UnderlayPanel({ session }: { session: Session }) {
  const [from, setFrom] = useState(hostNames(session)[0]!)
  const [to, setTo] = useState(hostNames(session)[1]!)
  const options = [...optionsOf(hostNames(session)), ['*', 'every host'] as const]
  const change = (settings: Partial<LinkSettings>) => session.apply({ kind: 'link', from, to, ...atLeastOne(settings) })
  return (
    <Panel title="Disturb the underlay" about="Each direction between two hosts has separate settings.">
      <div class="play-grid">
        <Choice label="Leaving" value={from} options={options} onChange={setFrom} />
        <Choice label="Entering" value={to} options={options} onChange={setTo} />
      </div>
      {from === to && from !== '*' ? (
        <p>Choose two different hosts.</p>
      ) : (
        <Form<LinkSettings>
          key={`${from} ${to}`}
          fields={LINK_FIELDS}
          values={disclosed(session, commonSettings(session, from, to))}
          submit="Apply"
          buttons={isExercise(session) ? {} : { Heal: () => change(HEALTHY_LINK) }}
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

export function ClusterPanel({ session }: { session: Session }) {
  const { setup, seed } = session.simulation.scenario
  const values = { hosts: setup.hosts, encapsulation: setup.encapsulation }
  return (
    <Panel title="New cluster" about="Discards all actions, and starts a cluster without faults.">
      <Form<Setup>
        fields={SETUP_FIELDS}
        values={values}
        submit="Create"
        onSubmit={(edits) => session.load({ setup: { ...values, ...edits }, seed, actions: [FIRST_PING] })}
      />
    </Panel>
  )
}
