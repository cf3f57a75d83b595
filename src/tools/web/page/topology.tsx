// The Topology view: pods on their hosts, hosts on the underlay, and each fault where it acts.

import { useContext } from 'preact/hooks'
import { type ActiveFault, type ClusterHost, type ClusterSnapshot, tunnelHolderOf } from '../cluster.ts'
import { wordFor } from '../texts/translation.ts'
import { Button } from './elements.tsx'
import { useHidesVni } from './hooks.ts'
import { Reported, useTexts } from './language.tsx'
import { type Box, boxId } from './picture/box.ts'
import { HostPicture } from './picture/host-picture.tsx'
import { PartBox } from './picture/part-box.tsx'
import { goTo } from './places.ts'
import { LatestVerdict } from './verdict.tsx'

/** A daemon may have thousands of peers. */
const MAX_HOSTS = 64

const TONES = { ready: 'good', 'not-ready': 'bad', stopped: 'bad', unknown: 'dim' }
const TUNNEL_KINDS = { engine: 'program', kernel: 'tunnel', wireguard: 'tunnel' } as const

export function TopologyView({ cluster: { hosts, faults } }: { cluster: ClusterSnapshot }) {
  const { topology, picture } = useTexts()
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
      {hosts.length > MAX_HOSTS && <p>{picture.notDrawn(hosts.length - MAX_HOSTS)}</p>}
    </>
  )
}

function Host({ host, faults }: { host: ClusterHost; faults: readonly ActiveFault[] }) {
  const { topology, picture, verdict } = useTexts()
  const { name, state, subnets, addresses, conditions } = host
  // A daemon can be ready on a broken node. The state of its peers is unknown.
  const isBroken = useContext(LatestVerdict)?.sign === 'bad' && state === 'ready'
  const tone = isBroken ? 'bad' : TONES[state]
  const badge = isBroken ? `✗ ${verdict.titles.bad}` : topology.states[state]
  const pods = host.pods.map((pod): Box[] => [
    { id: boxId(pod.name, 'pod'), kind: 'pod', title: pod.name, values: pod.addresses },
  ])
  const subnet: Box = {
    id: boxId(name, 'subnet'),
    kind: 'device',
    title: topology.podSubnet,
    values: subnets,
    note: subnets.length === 0 ? picture.noLease : '',
    details: state === 'unknown' ? picture.onlyLease : '',
  }
  return (
    <section class="topology-host" aria-label={name} data-faulty={faults.length > 0 || tone === 'bad'}>
      <HostPicture plan={{ name, pods, parts: [subnet] }} badge={<b class={tone}>{badge}</b>}>
        {host.dataplane !== '' && <Dataplane host={host} />}
        <PartBox box={{ id: boxId(name, 'nic'), kind: 'nic', title: topology.publicAddress, values: addresses }} />
      </HostPicture>
      <div class="topology-link">
        {conditions.map((condition) => (
          <p key={condition} class="topology-condition bad">
            <Reported text={condition} />
          </p>
        ))}
        <Faults faults={faults} />
      </div>
    </section>
  )
}

function Dataplane({ host }: { host: ClusterHost }) {
  const { topology } = useTexts()
  const hidesVni = useHidesVni()
  const settings = Object.entries(host.settings).filter(([label]) => !(hidesVni && label === 'VNI'))
  const holder = tunnelHolderOf(host)
  const kind = holder === undefined ? 'table' : TUNNEL_KINDS[holder]
  return (
    <PartBox box={{ id: boxId(host.name, 'tunnel'), kind, title: wordFor(topology.dataplanes, host.dataplane) }}>
      <dl>
        {settings.map(([label, value]) => (
          <div key={label}>
            <dt class="dim">{wordFor(topology.settings, label)}</dt>
            <dd class="mono">{value}</dd>
          </div>
        ))}
      </dl>
      <Button text={topology.tablesOf(host.name)} onClick={() => goTo({ view: 'tables', host: host.name })} />
    </PartBox>
  )
}

function Faults({ faults }: { faults: readonly ActiveFault[] }) {
  const { topology, terms } = useTexts()
  return faults.map(({ text }) => (
    <p key={text} class="topology-fault">
      ✗ <Reported text={terms.labelled(topology.fault, text)} />
    </p>
  ))
}
