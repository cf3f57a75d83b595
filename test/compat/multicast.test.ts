// During an upgrade, the relay of the last release and that of this build carry multicast to each other. The commands of this build
// also work with the earlier relay, and print the fields of the release.

import { expect, test } from 'vitest'
import { Lab } from '../../src/learn/lab/lab.ts'
import { jsonFacts, labOfBuild } from '../support/compat/lab-script.ts'
import { Manual } from '../support/compat/manual.ts'
import { programOf, requireRelease } from '../support/compat/releases.ts'
import { brokenPromises } from '../support/compat/upgrade-steps.ts'
import { flannelette } from '../support/lab/daemon-under-test.ts'
import { expectReceivers, listen, send, startRelay, WAIT } from '../support/multicast/relays.ts'
import { ROOT } from '../support/rules/source-tree.ts'
import { WAIT_LIMIT_MS } from '../support/until.ts'

const EARLIER = { host: 'host1', pod: 'pod1.1', address: '10.244.1.2', subnet: '10.244.1.0/24', group: '239.255.0.1' }
const CURRENT = { host: 'host2', pod: 'pod2.1', address: '10.244.2.2', subnet: '10.244.2.0/24', group: '239.255.0.2' }
type Side = typeof EARLIER

async function expectDelivery(lab: Lab, from: Side, to: Side) {
  const { heard } = await listen(lab.namespace(to.pod), to.group)
  await expectReceivers(lab, from.host, to.group, [to.subnet])
  await send(lab.namespace(from.pod), to.group, { text: 'small', bytes: 100 }, { text: 'fragmented', bytes: 20_000 })
  await expect.poll(heard, WAIT).toEqual([`${from.address} 100 small`, `${from.address} 20000 fragmented`])
}

/** Resolves with the exit codes and the JSON fields of the commands that ask the relay of `from`. */
async function factsOf(lab: Lab, program: readonly string[], from: Side, to: Side) {
  const commands = {
    list: ['multicast', 'list'],
    'why with a listener': ['why', from.address, to.group],
    'why without a listener': ['why', from.address, '239.9.9.9'],
  }
  const facts: string[] = []
  for (const [label, words] of Object.entries(commands)) {
    const { exitCode, stdout } = await lab.exec(from.host, [...program, ...words, '--json'], {
      timeoutMs: WAIT_LIMIT_MS,
    })
    facts.push(...[`exit code ${exitCode}`, ...jsonFacts(stdout)].map((fact) => `${label}: ${fact}`))
  }
  return facts
}

test('the relay of the last release works with the relay and the commands of this build', async (context) => {
  const root = requireRelease(context)
  const released = [process.execPath, programOf(root)]
  await labOfBuild(ROOT, 'relays')
  const lab = Lab.open('relays')
  await startRelay(lab, EARLIER.host, released)
  await startRelay(lab, CURRENT.host)
  await expectDelivery(lab, EARLIER, CURRENT)
  await expectDelivery(lab, CURRENT, EARLIER)

  const promised = new Manual(root).promised(await factsOf(lab, released, EARLIER, CURRENT))
  expect(promised).toEqual(
    expect.arrayContaining([
      'list: .groups[].peers[] is a string',
      'why with a listener: exit code 0',
      'why without a listener: exit code 1',
    ]),
  )
  expect(brokenPromises(promised, await factsOf(lab, flannelette(), EARLIER, CURRENT))).toEqual([])
  expect(brokenPromises(promised, await factsOf(lab, flannelette(), CURRENT, EARLIER))).toEqual([])
})
