// Plays docs/teaching.md in a lab, checks its answers, and writes its output blocks.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { withOutputs } from '../support/docs/output-blocks.ts'
import { record, transcript } from '../support/docs/pictures.ts'
import { ROOT, textOf } from '../support/rules/source-tree.ts'

const PAGE = 'docs/teaching.md'
const ping = (flags = '') => `lab exec pod1.1 -- ping -c 1 ${flags}10.244.2.2`

/** The commands of each block, in the order of the page. */
const BLOCKS: Record<string, readonly (readonly [words: string, exitCode: number, expected: string])[]> = {
  ping: [[ping(), 0, 'ttl=62']],
  mtu: [
    ['lab fault mtu 1300 host2', 0, ''],
    [ping('-q -s 1222 '), 0, ' 1 received'],
    [ping('-q -W 2 -s 1223 '), 1, ' 0 received'],
  ],
  lease: [
    ['lab heal', 0, ''],
    ['lab fault lease-expired host2', 0, 'host2'],
    [ping(), 1, 'Net Unreachable'],
    ['trace --last-drops -o line icmp', 0, 'no-route'],
  ],
}

beforeAll(async () => void (await record('lab up --hosts 3 --pods 2 --kernel host3')))
afterAll(async () => void (await record('lab down')))

test('the lesson with Linux', async () => {
  const outputs: Record<string, string> = {}
  for (const [name, commands] of Object.entries(BLOCKS)) {
    outputs[name] = ''
    for (const [words, exitCode, expected] of commands) {
      const text = stripVTControlCharacters(await transcript(words, exitCode))
      expect(text).toContain(expected)
      outputs[name] += text.replace(/ +$/gm, '')
    }
  }
  writeFileSync(join(ROOT, PAGE), withOutputs(textOf(PAGE), outputs))
})
