// When the service writes its whole table again. The kernel is a model, in which each such write overflows the socket of the events.
import { expect, onTestFinished, test, vi } from 'vitest'
import { NameRules } from '../../../../src/names/rules/name-rules.ts'
import { RecordingLog } from '../../../support/host/recording-log.ts'
import { settle } from '../../../support/host/virtual-clock.ts'

const kernel = vi.hoisted(() => ({ generation: 0, wholeWrites: 0, reportDeletion: () => {} }))

vi.mock('../../../../dataplane/internal.ts', () => ({ nftGeneration: async () => kernel.generation }))
vi.mock('../../../../src/host/firewall/nft-events.native.ts', () => ({
  watchDeletedTables(onDeleted: () => void) {
    kernel.reportDeletion = onDeleted
    return { stop: () => {} }
  },
}))
vi.mock('../../../../src/host/firewall/table-writer.ts', () => ({
  TableWriter: class {
    forget() {}
    async write() {
      kernel.generation++
      kernel.wholeWrites++
      setImmediate(kernel.reportDeletion)
    }
  },
}))
vi.mock('../../../../src/names/rules/port-guard.ts', () => ({
  PortGuard: class {
    forget() {}
    async write() {
      kernel.generation++
    }
  },
}))
vi.mock('../../../../src/names/rules/nat-keeper.ts', () => ({ keepNatRunning: async () => {} }))
vi.mock('../../../../src/names/server-device.ts', () => ({ provideServerAddress: async () => {} }))
vi.mock('../../../../src/names/rules/host-settings.ts', () => ({
  addStableRoute: async () => {},
  readHostFacts: () => ({ bridges: [], verifiesChecksums: true, bridgedFamilies: [] }),
}))

test('the events of its own write cause no further write, and a flush causes one', async () => {
  const place = { address: '10.244.1.0', subnets: ['10.244.1.0/24'], networks: ['10.244.0.0/16'] }
  const rules = new NameRules(place, () => [], new RecordingLog())
  onTestFinished(() => rules.stop(true))
  await rules.watch()
  expect(await rules.write({ targets: new Map([['244.0.0.1', ['10.244.1.2']]]), holds: [] })).toBe(true)
  await settle()
  expect(kernel.wholeWrites).toBe(1)

  kernel.generation++
  kernel.reportDeletion()
  await settle()
  expect(kernel.wholeWrites).toBe(2)
})
