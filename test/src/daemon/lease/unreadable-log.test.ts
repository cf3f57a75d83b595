// Entries of a store that are not leases cost one line of the log, whatever their number.
import { expect, test } from 'vitest'
import { A, request, startManager } from '../../../support/etcd/store-harness.ts'
import { stubStore } from '../../../support/etcd/stub-etcd.ts'

test('1,500 unreadable keys are one line with count and examples; later ones are one line a minute', async () => {
  const { clock, etcd, log, store } = stubStore()
  const plant = (n: number) => etcd.put(`/net/subnets/x\u001b${n}`, '{bad')
  for (let n = 0; n < 1500; n++) plant(n)
  startManager(await store.acquire(request(A)), { store, clock, log })
  for (let n = 1500; n < 1550; n++) {
    await clock.advance(1000)
    plant(n)
  }
  await clock.advance(180_000)
  expect(log.lines.map(({ message }) => message)).toEqual([
    expect.stringMatching(/^cannot read 1500 leases in the store, such as \/net\/subnets\/x\\x1b0 .{50,300}$/),
    expect.stringMatching(/^cannot read 1550 leases in the store, such as \S+1500 /),
  ])
})
