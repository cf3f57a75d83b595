// The flags of a daemon decide whether its worker polls, and the traffic decides whether it pauses.
// @module-tag daemon
import { expect, onTestFinished, test } from 'vitest'
import { attempt, run } from '../../../src/host/command.ts'
import { hasCpuQuota } from '../../../src/host/cpu-limits.ts'
import { startInNamespace } from '../../support/guests/place.ts'
import { pingArguments } from '../../support/lab/answered.ts'
import { daemonArguments, RunningDaemon, twoHosts } from '../../support/lab/daemon-under-test.ts'

const PRELOAD = new URL('../../support/lab/announce-pacing.mjs', import.meta.url)

function announcingDaemon(host, flags) {
  return new RunningDaemon(host, ['env', `NODE_OPTIONS=--import=${PRELOAD}`, ...daemonArguments(host, flags)])
}

test('a worker does not poll with --busy-poll 0, and pauses only in a transfer', {
  tags: ['iperf3'],
}, async (context) => {
  context.skip(hasCpuQuota(), 'not applicable: no worker polls under a CPU quota')
  const [host, peer] = twoHosts()
  const sleeping = announcingDaemon(host, ['--busy-poll=0'])
  const auto = announcingDaemon(peer, [])
  await Promise.all([sleeping.ready(1), auto.ready(1)])

  const outputAfterRequests = async () => {
    await run(pingArguments(auto.overlayAddress, 2000, ['-i', '0']), { ...host, timeoutMs: 60_000 })
    return auto.output
  }
  await expect.poll(outputAfterRequests).toContain('a worker polls')
  expect(sleeping.output).not.toContain('a worker polls')
  expect(sleeping.output + auto.output).not.toContain('a worker pauses')

  const server = startInNamespace(peer.namespace, ['iperf3', '-s'])
  onTestFinished(async () => {
    server.kill()
    await server.ended
  })
  const pausesAfterTransfer = async () => {
    await attempt(['iperf3', '-c', auto.overlayAddress, '-u', '-b', '80M', '-t', '1'], host)
    return [sleeping, auto].map(({ output }) => output.includes('a worker pauses'))
  }
  await expect.poll(pausesAfterTransfer).toEqual([true, true])
})
