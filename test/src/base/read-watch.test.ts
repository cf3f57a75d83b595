// Which reads a ReadWatch notices.
import { readFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { writeFileAtomically } from '../../../src/base/atomic-file.ts'
import { ReadWatch } from '../../../src/base/read-watch.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

function watchOf(path: string): ReadWatch {
  const watch = new ReadWatch(path)
  onTestFinished(() => watch.close())
  watch.reset()
  return watch
}

test('a read counts until the next reset, and neither a write nor a read of another file does', () => {
  const directory = temporaryDirectory()
  const watch = watchOf(`${directory}/status`)
  for (let round = 0; round < 2; round++) {
    for (const name of ['status', 'status.old']) {
      writeFileAtomically(`${directory}/${name}`, 'text', { mode: 0o644, durable: false })
    }
    readFileSync(`${directory}/status.old`)
    expect(watch.wasRead()).toBe(false)
    readFileSync(`${directory}/status`)
    expect([watch.wasRead(), watch.wasRead()]).toEqual([true, true])
    watch.reset()
  }
})

test('a file that cannot be watched counts as read', () => {
  expect(watchOf(`${temporaryDirectory()}/missing/status`).wasRead()).toBe(true)
})
