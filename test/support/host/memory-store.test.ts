// The memory store keeps the rules of all lease stores.

import { nameOf } from '../../../src/model/lease/lease.ts'
import { leaseStoreCompliance } from '../../compliance/lease-store.ts'
import { VirtualClock } from '../../support/host/virtual-clock.ts'
import { seededRandom } from '../../support/wire/seeded-random.ts'
import { MemoryLeases } from './memory-store.ts'

leaseStoreCompliance(() => {
  const clock = new VirtualClock()
  const shared = new MemoryLeases(clock, null)
  const random = seededRandom(1)
  return {
    clock,
    open: () => shared.open(random),
    setConfig: (text) => {
      shared.config = text
    },
    put: (lease) => {
      const revision = shared.allocations().revision + 1
      shared.edit((leases) => [...leases.filter((one) => nameOf(one) !== nameOf(lease)), { ...lease, revision }])
    },
    remove: (subnet) => shared.edit((leases) => leases.filter((one) => nameOf(one) !== subnet)),
    setOutage: (away) => shared.setOutage(away ? 'switched off' : null),
  }
})
