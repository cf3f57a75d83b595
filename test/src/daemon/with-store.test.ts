// The time limit of a command's short use of the store.
import { setTimeout as pause } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { FlagValues } from '../../../src/config/flag-values.ts'
import { runOptions } from '../../../src/config/options.ts'
import { withStore } from '../../../src/daemon/with-store.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const LIMIT_MS = 500

const fileStoreOptions = () => runOptions(new FlagValues(new Map([['store', [`file:${temporaryDirectory()}`]]]), {}))

test('the limit does not count the time in which a slow CPU loads the client', async () => {
  const loadAndAsk = async () => {
    await Promise.resolve()
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, LIMIT_MS + 50) // blocks the thread
    return pause(1, 'answer')
  }
  expect(await withStore(fileStoreOptions(), loadAndAsk, LIMIT_MS)).toBe('answer')
})

test('the limit ends the wait for a store that is silent', async () => {
  await expect(withStore(fileStoreOptions(), () => new Promise(() => {}), 20)).rejects.toThrow('did not answer within')
})
