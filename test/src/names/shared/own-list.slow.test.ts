// A host at its limit of names, beside two others in memory.
import { expect, test } from 'vitest'
import { MAX_NAMES } from '../../../../src/names/shared/claim.ts'
import { type SimulatedHost, SimulatedNetwork } from '../../../support/names/simulated-hosts.ts'

test('a host with too many names loses only the excess, and a change then costs no more than with few', async () => {
  const network = await SimulatedNetwork.of(3)
  const [one, , three] = network.hosts as [SimulatedHost, SimulatedHost, SimulatedHost]
  one.run('db')
  await network.wait(5000)
  const jobs = Array.from({ length: MAX_NAMES + 5 }, (_, number) => ({
    host: one,
    label: `job${number}`,
    createdAtMs: 1,
    port: null,
  }))
  for (const job of jobs) one.containers.add(job)
  one.service!.noteEvent()
  await network.wait(60_000)
  expect(three.service!.names.report().filter(({ owner }) => owner !== null).length).toBe(MAX_NAMES)
  expect(network.reached('db')).toEqual(['host1', 'host1', 'host1'])

  const before = { bytes: network.messageBytes, stored: three.disk.bytes, changes: three.kernel.changes }
  one.remove([...one.containers][0]!)
  await network.wait(2000)
  expect(three.lookUp('db')).toBe('unknown')
  expect(network.messageBytes - before.bytes).toBeLessThan(5000)
  expect(three.kernel.changes - before.changes).toBeLessThan(10)
  await network.wait(7_200_000)
  expect(three.disk.bytes - before.stored).toSatisfy((bytes: number) => bytes > 0 && bytes < 500)
})
