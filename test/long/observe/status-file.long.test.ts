// status.json of a real daemon under steady traffic.
import { statSync } from 'node:fs'
import { expect, test } from 'vitest'
import { isInMemory } from '../../../src/daemon/observe/status-writes.ts'
import { run } from '../../../src/host/command.ts'
import { temporaryDirectoryOnDisk } from '../../support/host/temporary-directory.ts'
import { untilAnswered } from '../../support/lab/answered.ts'
import { readyDaemon, startDaemon, twoHosts } from '../../support/lab/daemon-under-test.ts'

const SECONDS = 10

test('the file rests under traffic, also after a read', async (context) => {
  const [inMemory, peer] = twoHosts()
  const host = { ...inMemory, stateDirectory: temporaryDirectoryOnDisk() }
  if (isInMemory(host.stateDirectory)) context.skip('not applicable: the temporary directory is in memory')
  const daemon = startDaemon(host)
  const { overlayAddress } = await readyDaemon(peer, 1)
  await untilAnswered(host.namespace, overlayAddress, 60_000)
  async function countWritesDuringTraffic(): Promise<number> {
    const times = new Set<number>()
    const timer = setInterval(() => times.add(statSync(`${host.stateDirectory}/status.json`).mtimeMs), 100)
    const ping = ['ping', '-q', '-i', '0.2', '-w', `${SECONDS}`, overlayAddress]
    await run(ping, { namespace: host.namespace, timeoutMs: 60_000 }).finally(() => clearInterval(timer))
    return times.size - 1
  }

  // The events of the start are written first.
  await expect.poll(countWritesDuringTraffic, { timeout: 90_000 }).toBe(0)
  expect(daemon.status?.state).toBe('ready')
  expect(await countWritesDuringTraffic()).toBe(0)
})
