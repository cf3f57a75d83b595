// A short run of the engine benchmark: every scenario forwards the packets that it counts.
import { expect, test } from 'vitest'
import { runScenario, SCENARIOS, watchHeap } from '../../../bench/engine/scenario.ts'

test.each(SCENARIOS.filter(({ isDropped }) => !isDropped))(
  '$name: every packet of the benchmark crosses and is accounted for',
  async (scenario) => {
    const figures = await runScenario(scenario, 5000)
    expect(figures.packets).toBeGreaterThanOrEqual(5000)
    expect(figures).toMatchObject({ dropped: 0, imbalance: 0 })
    expect(figures.outbound.packetsPerSecond).toBeGreaterThan(0)
    expect(figures.inbound.packetsPerSecond).toBeGreaterThan(0)
  },
)

test('work that leaves garbage is noticed', async () => {
  const kept: number[][] = []
  const { collections } = await watchHeap(() => {
    // From Node 24 on, the space for young objects grows to 64 MiB.
    for (let i = 0; i < 8_000_000; i++) kept[i % 1000] = [i, i]
  })
  expect(collections).toBeGreaterThan(2)
})
