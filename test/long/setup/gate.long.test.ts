// Whole hosts around the gate: a `join` that is cut off, and a first host that returns from an old disk image.
// @module-tag etcd
import { expect, test } from 'vitest'
import { STORE_DIRECTORY } from '../../../src/setup/etcd/layout.ts'
import { expectSuccess, hostsOnBridge, PATIENCE } from '../../support/host/member-steps.ts'
import type { PrivateHost } from '../../support/host/private-host.ts'
import { expectPing, expectRefusal, joinLineIn, statusOf } from '../../support/host/setup-steps.ts'

const nodesAt = async (first: PrivateHost): Promise<{ subnet: string; publicIp: string | null }[]> =>
  JSON.parse((await first.command('nodes --json')).stdout).nodes

test.each(['SIGKILL', 'SIGINT'] as const)('a join that gets %s after its request ends as one node', async (signal) => {
  const [first, second] = (await hostsOnBridge(2)) as [PrivateHost, PrivateHost]
  const init = await first.startNode('init')
  const line = joinLineIn(init.output.stdout)
  // The keeper takes this lock for each login, so the request waits until the host has gone.
  const lock = `${STORE_DIRECTORY}/token.lock`
  await first.sh(`mkfifo /run/release; flock ${lock} cat /run/release >/dev/null 2>&1 &`)
  const join = second.start(line)
  const hasWaitingRequest = () => first.sh(`ls -l /proc/${init.pid}/fd | grep -c ${lock} || true`)
  await expect.poll(hasWaitingRequest, { interval: 100 }).toMatch(/^1/)
  process.kill(join.pid, signal)
  await join.ended
  await first.sh('echo >/run/release')
  await expect.poll(() => nodesAt(first), PATIENCE).toHaveLength(2)
  const reserved = (await nodesAt(first)).map(({ subnet }) => subnet)

  await second.startNode(line)
  expect((await nodesAt(first)).map(({ subnet }) => subnet)).toEqual(reserved)
  expect(await second.sh('ls /var/lib')).not.toContain('flannelette-join.key')
  await expectPing(second, first)
})

test('a first host that returns from an old disk image learns the removals from a node', async () => {
  const [first, kept, removed] = (await hostsOnBridge(3)) as [PrivateHost, PrivateHost, PrivateHost]
  let init = await first.startNode('init')
  const line = joinLineIn(init.output.stdout)
  await kept.startNode(line)
  await removed.startNode(line)
  const { subnet } = (await statusOf(removed)).lease
  await init.interrupt()
  await first.sh('tar -C /var/lib -cpf /run/image.tar flannelette flannelette-etcd')

  init = await first.startNode('init')
  await expectSuccess(first, `remove-node ${subnet} --yes`)
  const revokedAt = async (host: PrivateHost) =>
    JSON.parse(await host.sh('cat /var/lib/flannelette/store-members.json')).Trust.revoked.sort()
  await expect.poll(() => revokedAt(kept), PATIENCE).toHaveLength(2)
  const revoked = await revokedAt(kept)
  await init.interrupt()
  await first.sh('cd /var/lib; rm -r flannelette flannelette-etcd; tar -xpf /run/image.tar')

  await first.startNode('init')
  await expect.poll(async () => (await nodesAt(first)).map((node) => node.subnet), PATIENCE).not.toContain(subnet)
  expect(await revokedAt(kept)).toEqual(revoked)
  const conditions = async () => (await statusOf(removed)).conditions.map(({ code }: { code: string }) => code)
  await expect.poll(conditions, PATIENCE).toContain('node-removed')
  await expectRefusal(removed, line, /no longer accepts/)
  await expectPing(kept, first)
  const newLine = joinLineIn(await expectSuccess(first, 'token'))
  await expectRefusal(removed, newLine, /its daemon still runs with the old one/)
  expect(await nodesAt(first)).toHaveLength(2)
})
