// Five hosts in memory, through random starts, removals, moves, reboots, kills, full disks and partitions.
import { expect, test } from 'vitest'
import { playRandomFaults } from '../../../support/names/random-faults.ts'
import { rounds, SEED } from '../../../support/seed.ts'

test('no connection reaches a container that does not own the name, and each name works once the faults end', async () => {
  const total = { connections: 0, barred: 0 }
  for (let round = 0; round < rounds(8); round++) {
    const { connections, barred } = await playRandomFaults(SEED * 1000 + round, 60)
    total.connections += connections
    total.barred += barred
  }
  expect(total.connections).toBeGreaterThan(10_000)
  expect(total.barred, 'containers that were created while another had their name').toBeGreaterThan(0)
})
