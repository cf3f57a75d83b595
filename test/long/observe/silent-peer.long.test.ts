// A peer that does not answer over a real underlay: status warns of it with the next command, until it answers.
import { expect, test } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { execIn } from '../../support/host/own-namespace.ts'
import { answered } from '../../support/lab/answered.ts'
import { flannelette, startDaemon, twoHosts } from '../../support/lab/daemon-under-test.ts'

const LIMIT_MS = 45_000

test('a peer behind a firewall that drops the tunnel is reported until it answers again', async () => {
  const [a, b] = twoHosts()
  const here = startDaemon(a)
  const other = startDaemon(b)
  await here.ready(1)
  await other.ready(1)
  const inB = (...words: string[]) => execIn(b.namespace, ...words)
  inB('nft', 'add table ip block; add chain ip block in { type filter hook input priority 0; }')
  inB('nft', 'add rule ip block in udp dport 8472 drop')

  const state = async () => {
    await answered(a.namespace, other.overlayAddress, 1, 1000)
    return here.status?.peers[0]?.state
  }
  await expect.poll(state, { timeout: LIMIT_MS }).toBe('no-answer')
  const { stdout } = await attempt(flannelette('status', '--state-dir', a.stateDirectory))
  expect(stdout).toContain('warning: sending to 192.0.2.2')
  expect(stdout).toContain('next: flannelette ping 192.0.2.2')
  expect(here.status?.state).toBe('ready')

  inB('nft', 'delete table ip block')
  await expect.poll(state, { timeout: LIMIT_MS }).toBe('active')
}, 120_000)
