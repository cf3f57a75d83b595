// The logs of several daemons as one.
import { appendFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { LabLogs } from '../../../../src/learn/lab/logs.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const line = (second: number) => `{"level":"info","time":"2026-01-01T00:00:0${second}.000Z","event":"e","msg":"m"}\n`

test('lines are merged by time, a crash stays behind its log, and an unfinished line waits', () => {
  const directory = temporaryDirectory()
  const logs = new LabLogs(new Map(['a', 'b'].map((host) => [host, `${directory}/${host}`])))
  const read = () => logs.read().map(({ host, text }) => `${host} ${text.replace('2026-01-01T00:00:', '')}`)
  appendFileSync(`${directory}/a`, `${line(2)}Aborted\n`)
  appendFileSync(`${directory}/b`, `${line(1)}${line(3)}un`)
  expect(read()).toEqual(['b 01.000Z INFO  e m', 'a 02.000Z INFO  e m', 'a Aborted', 'b 03.000Z INFO  e m'])
  appendFileSync(`${directory}/b`, 'finished\n')
  expect(read()).toEqual(['b unfinished'])
})
