// What Why adds to its answer about a TCP port.
import { expect, it } from 'vitest'
import { Session } from '../../../../src/learn/playground/session.ts'
import type { Action } from '../../../../src/learn/simulation/scenario.ts'
import type { WhyQuestion } from '../../../../src/tools/web/cluster.ts'
import { askWithFullSegment } from '../../../../src/tools/web/full-segment.ts'

const NARROW: Action = { kind: 'link', from: '*', to: 'host2', mtuBytes: 1400 }

function ask(actions: Action[], change: Partial<WhyQuestion> = {}) {
  const source = new Session()
  for (const action of actions) source.apply(action)
  const question = { from: 'pod1.1', to: 'pod2.1', protocol: 'tcp', sizeBytes: 84, ...change } as const
  return askWithFullSegment({ source, cluster: source.cluster }, question)
}

it('names the link that drops the full segments of a connection that opens', async () => {
  const ofFullSegment = { sizeBytes: 1450, obstacle: { text: expect.stringContaining('MTU of 1400') } }
  expect(await ask([NARROW])).toMatchObject({ verdict: 'yes', ofFullSegment })
})

it.each<[string, Action[], Partial<WhyQuestion>]>([
  ['a healthy path', [], {}],
  ['a path beside the narrow link', [NARROW], { to: 'pod3.1' }],
  ['an end whose MTU fits', [NARROW, { kind: 'configure', host: 'host2', mtuBytes: 1350 }], {}],
  ['a ping', [NARROW], { protocol: 'icmp' }],
  ['a connection that does not open', [{ kind: 'expire-lease', host: 'host2' }], {}],
])('adds nothing for %s', async (_, actions, change) => {
  expect(await ask(actions, change)).not.toHaveProperty('ofFullSegment')
})
