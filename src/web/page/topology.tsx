// The Topology view: pods on their hosts, hosts on the underlay, and each fault where it acts.
import { pluralize } from '../../base/text.ts'
import type { ActiveFault, ClusterSnapshot, HostSnapshot } from '../cluster.ts'
import { setHash } from './hooks.ts'

/** A daemon may have thousands of peers. */
const MAX_HOSTS = 64

const STATES = {
  ready: { text: '✓ ready', tone: 'good' },
  'not-ready': { text: '✗ not ready', tone: 'bad' },
  stopped: { text: '✗ stopped', tone: 'bad' },
  unknown: { text: 'state not known', tone: 'dim' },
}

export function TopologyView({ cluster: { hosts, faults } }: { cluster: ClusterSnapshot }) {
  return (
    <>
      <p class="dim">
        A host’s tunnel endpoint (VTEP) wraps the packets of its pods and sends them to the public address of another
        host.
      </p>
      <div class="topology">
        {hosts.slice(0, MAX_HOSTS).map((host) => (
          <Host key={host.name} host={host} faults={faults.filter((fault) => fault.hosts.includes(host.name))} />
        ))}
      </div>
      <section class="topology-underlay" aria-label="Underlay">
        <b>Underlay:</b> the network between the hosts
        <Faults faults={faults.filter((fault) => fault.hosts.length === 0)} />
      </section>
      <p class="dim">
        The VNI names the overlay. The MTU is its largest packet. The source check compares a sender with its lease.
      </p>
      {hosts.length > MAX_HOSTS && <p>Not drawn: {pluralize(hosts.length - MAX_HOSTS, 'host')}.</p>}
    </>
  )
}

function Host({ host, faults }: { host: HostSnapshot; faults: readonly ActiveFault[] }) {
  const { text, tone } = STATES[host.state]
  return (
    <section class="topology-host" aria-label={host.name} data-faulty={faults.length > 0 || tone === 'bad'}>
      <div class="card">
        <div class="topology-title">
          <h3>{host.name}</h3>
          <b class={tone}>{text}</b>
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
              <span class="dim">pod subnet</span> {subnet}
            </div>
          ))}
          {host.subnets.length === 0 && 'no lease'}
        </div>
        <Vtep host={host} />
        {host.conditions.map((condition) => (
          <p key={condition} class="bad">
            {condition}
          </p>
        ))}
      </div>
      <div class="topology-link">
        {host.addresses.map((address) => (
          <div key={address} class="topology-address">
            <span class="dim">public address</span> <b>{address}</b>
          </div>
        ))}
        <Faults faults={faults} />
      </div>
    </section>
  )
}

function Vtep({ host }: { host: HostSnapshot }) {
  return (
    <div class="topology-vtep">
      <div class="topology-title">
        <b>{host.dataplane === 'cloud' ? 'routes of the cloud' : `${host.dataplane} VTEP`}</b>
        {host.dataplane !== '' && (
          <button
            type="button"
            aria-label={`Tables of ${host.name}`}
            onClick={() => setHash({ view: 'tables', host: host.name })}
          >
            Tables
          </button>
        )}
      </div>
      {host.state === 'unknown' && <span class="dim">Only the lease of this host is known here.</span>}
      <dl>
        {Object.entries(host.settings).map(([label, value]) => (
          <div key={label}>
            <dt class="dim">{label}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
    </div>
  )
}

function Faults({ faults }: { faults: readonly ActiveFault[] }) {
  return (
    <>
      {faults.map(({ text }) => (
        <p key={text} class="topology-fault">
          ✗ Fault: {text}
        </p>
      ))}
    </>
  )
}
