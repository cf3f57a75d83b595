// Programs of a lab's hosts: the last log line of a daemon that did not start.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { lastLine } from '../../../../src/learn/lab/daemon-process.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

test.each([
  ['a line for people', 'flannelette: --workers 17 is out of range\n', '--workers 17 is out of range'],
  [
    'a line of the log',
    '{"event":"x"}\n{"event":"ready","msg":"ready, forwarding packets"}\n',
    'ready, forwarding packets',
  ],
  ['nothing', '', ''],
])('%s', (_, log, words) => {
  const path = join(temporaryDirectory(), 'daemon.log')
  writeFileSync(path, log)
  expect(lastLine(path)).toBe(words)
})

test('no log at all', () => {
  expect(lastLine('/nonexistent/daemon.log')).toBe('')
})
