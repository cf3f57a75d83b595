// The faults that change the timing of links, judged by ping. netem and the delay line pass the same checks.
import { expect } from 'vitest'
import type { FaultKind } from '../../../src/learn/lab/faults/fault.ts'
import { FAULTS } from '../../../src/learn/lab/faults/table.ts'
import type { Fault } from '../../../src/learn/lab/lab-state.ts'

/** The fault of the words behind `lab fault`. */
export function faultOf(line: string): Fault {
  const [kind, ...words] = line.trim().split(' ')
  return FAULTS[kind as FaultKind].parse(words)
}

/** Runs ping with these flags from one pod to another, and returns its output. */
type Ping = (flags: string[]) => Promise<string>

/** The first `count` answers, in the order of their arrival. */
async function answers(ping: Ping, count: number, flags: string) {
  const lines = [...(await ping(`-n -w 30 -c ${count} ${flags}`.split(' '))).matchAll(/seq=(\d+).*time=([\d.]+)/g)]
  expect(lines.length).toBeGreaterThanOrEqual(count)
  const numbers = lines.map((line) => Number(line[1]))
  const times = lines.map((line) => Number(line[2]))
  const overtaken = numbers.filter((number, index) => number < (numbers[index - 1] ?? 0)).length
  return { overtaken, leastMs: Math.min(...times), mostMs: Math.max(...times) }
}

/** Each fault with its check. */
export const TIMING_FAULTS: readonly (readonly [string, (ping: Ping) => Promise<void>])[] = [
  [
    'delay 100ms',
    async (ping) => {
      const leastMs = async () => (await answers(ping, 5, '-i 0.05')).leastMs
      expect(await leastMs()).toBeGreaterThanOrEqual(200)
      await expect.poll(leastMs).toBeLessThan(300)
    },
  ],
  [
    'jitter 200ms',
    async (ping) => {
      const { leastMs, mostMs } = await answers(ping, 25, '-i 0.05')
      expect(mostMs).toBeGreaterThan(150)
      expect(mostMs - leastMs).toBeGreaterThan(40)
    },
  ],
  ['reorder 25', async (ping) => expect((await answers(ping, 200, '-l 40 -i 0.002')).overtaken).toBeGreaterThan(3)],
  [
    'rate 200k',
    // Twenty frames of 1,250 bytes take a second; the sender may need some of it.
    async (ping) => expect((await answers(ping, 20, '-l 20 -s 1200')).mostMs).toBeGreaterThan(600),
  ],
]
