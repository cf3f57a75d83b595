// Packet sizes: the search finds the limit wherever it is, with few questions, in spite of a lost packet; and what a
// measured tunnel and underlay mean.

import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { remedyText } from '../../../../../src/base/remedy.ts'
import { BACKENDS } from '../../../../../src/config/backend-rows.ts'
import {
  evaluateTunnelSizes,
  findLargest,
  holeRemedy,
  type SizeResult,
} from '../../../../../src/tools/doctor/ping/sizes.ts'
import type { PathOrigin } from '../../../../../src/tools/node/path.ts'
import { LOCAL, WITH_DF } from '../../../../support/commands/described-network.ts'

/** A path with a limit: `named` when a router reports it. */
function path(limit: number, named: boolean) {
  const asked: number[] = []
  const ask = async (bytes: number): Promise<SizeResult> => {
    asked.push(bytes)
    return { passes: bytes <= limit, limitBytes: bytes > limit && named ? limit : null }
  }
  return { asked, ask }
}

describe('the search', () => {
  test('asks once when all is well', async () => {
    const { asked, ask } = path(1450, false)
    expect(await findLargest(1450, ask)).toEqual({ largestBytes: 1450, namedBytes: null })
    expect(asked).toEqual([1450])
  })

  test('finds every limit, named or not, in few rounds', async () => {
    await fc.assert(
      fc.asyncProperty(fc.integer({ min: 576, max: 8999 }), fc.boolean(), async (limit, named) => {
        const { asked, ask } = path(limit, named)
        expect(await findLargest(9000, ask)).toEqual({ largestBytes: limit, namedBytes: named ? limit : null })
        expect(asked.length).toBeLessThan(named ? 4 : 50)
      }),
    )
  })

  test('says so when nothing large passes', async () => {
    expect(await findLargest(1450, path(575, false).ask)).toMatchObject({ largestBytes: null })
  })

  test('finds it although the answer to any one question is late', async () => {
    await fc.assert(
      fc.asyncProperty(fc.integer({ min: 576, max: 8999 }), fc.integer({ min: 0, max: 40 }), async (limit, late) => {
        const { asked, ask } = path(limit, false)
        const losing = async (bytes: number): Promise<SizeResult> => {
          const isLate = asked.length === late
          const answer = await ask(bytes)
          return isLate ? { passes: false, limitBytes: null } : answer
        }
        expect(await findLargest(9000, losing)).toMatchObject({ largestBytes: limit })
      }),
    )
  })

  test('has one probe in flight, since probes that leave together may pass as one GSO batch', async () => {
    let inFlight = 0
    const ask = async (bytes: number): Promise<SizeResult> => {
      inFlight++
      await Promise.resolve()
      return { passes: inFlight-- > 1 || bytes <= 1254, limitBytes: null }
    }
    expect(await findLargest(1450, ask)).toMatchObject({ largestBytes: 1254 })
  })

  test('finds it on a path that is too slow for quick probes', async () => {
    const found = await findLargest(1450, async (bytes, effort) => ({
      passes: effort === 'patient' && bytes <= 1254,
      limitBytes: null,
    }))
    expect(found).toMatchObject({ largestBytes: 1254 })
  })

  test('ends, and returns the largest size that passed, whatever is lost', async () => {
    const answers = fc.infiniteStream(fc.boolean())
    await fc.assert(
      fc.asyncProperty(answers, async (stream) => {
        let largest = 0
        const ask = async (bytes: number) => {
          const passes = bytes < 1450 && stream.next().value === true
          if (passes) largest = Math.max(largest, bytes)
          return { passes, limitBytes: null }
        }
        expect((await findLargest(1450, ask)).largestBytes).toBe(largest === 0 ? null : largest)
      }),
    )
  })
})

const largest = (largestBytes: number | null, namedBytes: number | null = null) => ({ largestBytes, namedBytes })
const refused = { passes: false, limitBytes: 1450 }
const evaluate = (local: PathOrigin, ...measured: [ReturnType<typeof largest>, ReturnType<typeof largest> | null]) => {
  return evaluateTunnelSizes({ local, tunnel: local.tunnels.ipv4 }, measured[0], refused, measured[1])
}

test.each([
  ['measured below', largest(1400)],
  ['not proven below', null],
])('a hole is repaired by the MTU; with DF set also by letting ICMP through, or by DF clear: %s', (_, underlay) => {
  const nextOf = (local: PathOrigin) => remedyText(evaluate(local, largest(1350), underlay).next)
  expect(nextOf(LOCAL)).toContain('Backend.MTU=1400')
  expect(nextOf(LOCAL)).not.toMatch(/ICMP|outer-df/)
  expect(nextOf(WITH_DF)).toMatch(/Backend\.MTU=1400.*allow ICMP .*--outer-df clear/)
})

test.each([
  ['fragments', largest(1450), largest(1400, 1400), 'warning', /passes 1400 of 1500: large packets are fragmented/],
  ['an underlay that does not answer', largest(1450), null, 'good', /underlay not proven/],
  ['a reported limit', largest(1350, 1350), largest(1400), 'bad', /are refused \(reported limit: 1350\)/],
  ['a single lost size', largest(1449), null, 'bad', /^1449 passes, 1450 is lost;/],
  [
    'more than the underlay allows',
    largest(1254),
    largest(1300),
    'bad',
    /only 1250 is safe, since the underlay passes 1300$/,
  ],
  ['nothing large', largest(null), null, 'bad', /no large packet passes, 576 to 1450 are lost/],
])('with DF clear: %s', (_, tunnel, underlay, verdict, text) => {
  expect(evaluate(LOCAL, tunnel, underlay)).toMatchObject({ verdict, text: expect.stringMatching(text) })
})

test.each([
  ['reported', largest(1350, 1350), largest(1400), 'warning', /1350\); .*pods learn the limit by ICMP and adapt/],
  ['not reported', largest(1350), null, 'bad', /1351 to 1450 are lost/],
  ['below the reported one', largest(1300, 1350), null, 'bad', /1300 passes/],
])('with DF set: a path MTU that is %s', (_, tunnel, underlay, verdict, text) => {
  expect(evaluate(WITH_DF, tunnel, underlay)).toMatchObject({ verdict, text: expect.stringMatching(text) })
})

test.each([
  [1400, 1350, 'bad', /expected 1450 \(1450 \+ 50 is more than the underlay's 1400\)$/],
  [1480, 1450, 'warning', /1450 passes/],
])('an overlay MTU too large for an underlay of %i, where %i passes', (underlayMtuBytes, passes, verdict, text) => {
  const found = evaluate({ ...LOCAL, underlayMtuBytes }, largest(passes), largest(underlayMtuBytes))
  expect(found).toMatchObject({ verdict, text: expect.stringMatching(text) })
})

test('the backend udp has no Backend.MTU, so the remedy names the interface', () => {
  const remedy = (isPlainUdp: boolean) =>
    remedyText(holeRemedy(LOCAL.tunnels.ipv4, { ...LOCAL, backend: isPlainUdp ? BACKENDS.udp : BACKENDS.vxlan }, 1350))
  expect(remedy(false)).toContain('Backend.MTU=1400')
  expect(remedy(true)).toContain('MTU of the underlay interface to 1400')
})
