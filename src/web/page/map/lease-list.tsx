// The leases of the hosts on the map, from which their daemons have made the rows.

import type { ClusterSnapshot } from '../../cluster.ts'
import { useTexts } from '../language.tsx'
import { type Box, boxId } from '../picture/box.ts'
import { PartBox } from '../picture/part-box.tsx'
import type { MapPlan } from './map-plan.ts'

export function LeaseList({ plan, cluster }: { plan: MapPlan; cluster: ClusterSnapshot }) {
  const { picture } = useTexts()
  const drawn = new Set([...plan.hosts, ...plan.folded].map(({ name }) => name))
  // The snapshot of a large cluster leaves out some hosts, which must not appear to have no lease.
  const hosts = cluster.hosts.map(({ name }) => name).filter((name) => drawn.has(name))
  const boxOf = (host: string): Box => {
    const own = cluster.leases.filter((lease) => lease.host === host)
    const values = own.flatMap(({ subnet, mac, publicIp }) => [subnet, mac, publicIp]).filter((value) => value !== '')
    return {
      id: boxId(host, 'lease'),
      kind: 'lease',
      title: host,
      values: [...new Set(values)],
      note: own.length === 0 ? picture.noLease : '',
      target: { kind: 'lease', host },
    }
  }
  return (
    <section class="picture-store" aria-label={picture.leases}>
      <b>{picture.leases}</b>
      {hosts.map((host) => (
        <PartBox key={host} box={boxOf(host)} />
      ))}
    </section>
  )
}
