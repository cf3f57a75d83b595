// The Topology view: pods on their hosts, hosts on the underlay, and each fault where it acts.
import { useContext } from 'preact/hooks'
import { type ActiveFault, type ClusterSnapshot, type HostSnapshot, tunnelHolderOf } from '../cluster.ts'
import { wordFor } from '../texts/translation.ts'
import { IsExercise, setHash, useIsWhyOff } from './hooks.ts'
import { Reported, useTexts } from './language.tsx'

/** A daemon may have thousands of peers. */
const MAX_HOSTS = 64

const TONES = { ready: 'good', 'not-ready': 'bad', stopped: 'bad', unknown: 'dim' }

export function TopologyView({ cluster: { hosts, faults } }: { cluster: ClusterSnapshot }) {
  const { topology } = useTexts()
  const hasTunnel = hosts.some((host) => tunnelHolderOf(host) !== undefined)
  const hasVni = hosts.some(({ settings }) => 'VNI' in settings)
  return (
    <>
      <p class="dim">{hasTunnel ? topology.about : topology.aboutRoutes}</p>
      <div class="topology">
        {hosts.slice(0, MAX_HOSTS).map((host) => (
          <Host key={host.name} host={host} faults={faults.filter((fault) => fault.hosts.includes(host.name))} />
        ))}
      </div>
      <section class="topology-underlay" aria-label={topology.underlay}>
        <b>{topology.underlay}</b>
        {topology.underlayAbout}
        <Faults faults={faults.filter((fault) => fault.hosts.length === 0)} />
      </section>
      {hasVni && <p class="dim">{topology.aboutSettings}</p>}
      {hosts.length > MAX_HOSTS && <p>{topology.notDrawn(hosts.length - MAX_HOSTS)}</p>}
    </>
  )
}

function Host({ host, faults }: { host: HostSnapshot; faults: readonly ActiveFault[] }) {
  const { topology } = useTexts()
  const tone = TONES[host.state]
  return (
    <section class="topology-host" aria-label={host.name} data-faulty={faults.length > 0 || tone === 'bad'}>
      <div class="card">
        <div class="topology-title">
          <h3>{host.name}</h3>
          <b class={tone}>{topology.states[host.state]}</b>
        </div>
        <ul class="topology-pods">
          {host.pods.map(({ name, addresses }) => (
            <li key={name}>
              <b>{name}</b>
              {addresses.map((address) => (
                <div key={address}>{address}</div>
              ))}
            </li>
          ))}
        </ul>
        <div class="topology-subnet">
          {host.subnets.map((subnet) => (
            <div key={subnet}>
              <span class="dim">{topology.podSubnet}</span> {subnet}
            </div>
          ))}
          {host.subnets.length === 0 && topology.noLease}
        </div>
        <Vtep host={host} />
        {host.conditions.map((condition) => (
          <p key={condition} class="bad">
            <Reported text={condition} />
          </p>
        ))}
      </div>
      <div class="topology-link">
        {host.addresses.map((address) => (
          <div key={address} class="topology-address">
            <span class="dim">{topology.publicAddress}</span> <b>{address}</b>
          </div>
        ))}
        <Faults faults={faults} />
      </div>
    </section>
  )
}

function Vtep({ host }: { host: HostSnapshot }) {
  const { topology, frame } = useTexts()
  const isWhyOff = useIsWhyOff()
  // An odd VNI beside those of the other hosts would solve an exercise at a glance.
  const hidesVni = useContext(IsExercise) || isWhyOff
  const settings = Object.entries(host.settings).filter(([label]) => !(hidesVni && label === 'VNI'))
  return (
    <div class="topology-vtep">
      <div class="topology-title">
        <b>{wordFor(topology.dataplanes, host.dataplane)}</b>
        {host.dataplane !== '' && (
          <button
            type="button"
            aria-label={topology.tablesOf(host.name)}
            onClick={() => setHash({ view: 'tables', host: host.name })}
          >
            {frame.views.tables.title}
          </button>
        )}
      </div>
      {host.state === 'unknown' && <span class="dim">{topology.onlyLease}</span>}
      <dl>
        {settings.map(([label, value]) => (
          <div key={label}>
            <dt class="dim">{wordFor(topology.settings, label)}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
    </div>
  )
}

function Faults({ faults }: { faults: readonly ActiveFault[] }) {
  const { topology, terms } = useTexts()
  return (
    <>
      {faults.map(({ text }) => (
        <p key={text} class="topology-fault">
          ✗ <Reported text={terms.labelled(topology.fault, text)} />
        </p>
      ))}
    </>
  )
}
