// Which changes of peers can be planned without reading the kernel's tables.
import { expect, test } from 'vitest'
import { planChange } from '../../../../../src/daemon/backend/kernel/vtep-change.ts'
import type { PeerRow } from '../../../../../src/daemon/backend/kernel/vtep-plan.ts'

function peer(number: number, fields: Partial<PeerRow> = {}): PeerRow {
  const subnets = [{ subnet: `10.244.${number}.0/24`, gateway: `10.244.${number}.0` }] as const
  return { subnets, mac: `02:00:00:00:00:0${number}`, underlayAddress: `192.0.2.${number}`, ...fields }
}

const plan = (before: readonly PeerRow[], after: readonly PeerRow[]) =>
  planChange('flannel.1', before, after, { routes: [], neighbors: new Set() })

const STAYING = peer(2)

test('a peer that leaves takes only its own three entries along', () => {
  expect(plan([STAYING, peer(3)], [STAYING])?.removal).toEqual({
    routes: [expect.stringContaining('10.244.3.0/24')],
    fdb: ['fdb delete 02:00:00:00:00:03 dev flannel.1 dst 192.0.2.3 self'],
    neighbors: ['neigh delete 10.244.3.0 dev flannel.1'],
  })
})

test.for<[string, PeerRow]>([
  ['FDB entry', peer(3, { mac: STAYING.mac, underlayAddress: STAYING.underlayAddress })],
  ['neighbour entry', peer(3, { subnets: [{ subnet: '10.244.2.0/23', gateway: '10.244.2.0' }] })],
  ['route', peer(3, { subnets: [{ subnet: '10.244.2.0/24', gateway: '192.0.2.3' }], mac: null })],
])('the tables must be read if a peer leaves or comes that shares its %s', ([, sharing]) => {
  expect(plan([STAYING, sharing], [STAYING])).toBeNull()
  expect(plan([STAYING], [STAYING, sharing])).toBeNull()
})
