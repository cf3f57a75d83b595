// Faults of members and hosts, and the commands that their messages name, on hosts without systemd.
import { expect, test } from 'vitest'
import { STORE_DIRECTORY } from '../../../src/setup/etcd/layout.ts'
import {
  expectSuccess,
  hostsOnBridge,
  knownTo,
  membersAt,
  move,
  PATIENCE,
  urls,
} from '../../support/host/member-steps.ts'
import type { PrivateHost } from '../../support/host/private-host.ts'
import { expectPing, joinLineIn, statusOf, twoPrivateHosts } from '../../support/host/setup-steps.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const LONG = { timeout: 560_000 }

/** Resolves with both streams in one line. */
async function outputOf(host: PrivateHost, line: string): Promise<string> {
  const { stdout, stderr } = await host.command(line)
  return (stdout + stderr).replace(/\s+/g, ' ')
}

/** Makes the hosts members of one store, and takes a backup. */
async function startMembers(first: PrivateHost, ...others: PrivateHost[]) {
  const files = temporaryDirectory()
  const init = await first.startNode('init')
  for (const [index, host] of others.entries()) {
    await expectSuccess(first, `add-member 192.0.2.${index + 2} ${files}/member`)
    await host.startNode(`${joinLineIn(init.output.stdout)} --member ${files}/member`)
  }
  for (const host of [first, ...others])
    await expect.poll(() => knownTo(host), PATIENCE).toHaveLength(others.length + 1)
  await expectSuccess(first, `backup ${files}/backup`)
  return { init, backup: `${files}/backup` }
}

test('both members move: the lost quorum is named, and the second host stays a node', LONG, async () => {
  const [first, second] = await twoPrivateHosts()
  const { init } = await startMembers(first, second)
  const { lease, pid } = await statusOf(second)
  expect(await outputOf(first, 'leave --member-only --yes')).toContain('the first host must be a member')

  expect(await outputOf(first, 'init --only-member --yes')).toContain('the store has its quorum')

  await Promise.all([move(first, '192.0.2.11'), move(second, '192.0.2.12')])
  const lost = 'the store has lost its quorum; 1 of 2 members answers'
  await expect.poll(() => init.output.stderr, PATIENCE).toContain('gave the store the address')
  for (const line of ['status', 'nodes', 'doctor', 'init --timeout 5s']) {
    await expect.poll(() => outputOf(first, line), { ...PATIENCE, message: line }).toContain(lost)
  }
  expect(await outputOf(second, 'status')).toContain(lost)
  expect(await outputOf(second, 'leave --member-only --yes')).toContain('this host stays a member')

  await init.interrupt()
  expect(await outputOf(first, 'init --only-member')).toMatch(/no terminal.*--yes/)
  const alone = await first.startNode('init --only-member --yes')
  expect(alone.output.stderr).toMatch(/the only member.*leave --member-only --force/s)
  await expectSuccess(second, 'leave --member-only --force --yes')
  await expectSuccess(second, 'join 192.0.2.11')
  await expect.poll(async () => (await statusOf(first)).peers[0]?.publicIp, PATIENCE).toBe('192.0.2.12')
  await expectPing(second, first)
  expect(await second.sh('ls /var/lib')).toBe('flannelette\n')

  const folder = `${temporaryDirectory()}/member`
  await expectSuccess(first, `add-member 192.0.2.12 ${folder}`)
  await second.startNode(`join --member ${folder}`)
  expect(await expectSuccess(second, 'leave --member-only --yes')).toContain('removed this host from the members')
  expect(await expectSuccess(second, 'leave --member-only --yes')).toContain('Nothing was changed')
  expect(await membersAt(first)).toEqual(['192.0.2.11'])
  expect(await statusOf(second)).toMatchObject({ pid, lease: { subnet: lease.subnet } })
})

test('a first host is missed, is replaced, and returns as a node', LONG, async () => {
  const [first, second, third] = (await hostsOnBridge(3)) as [PrivateHost, PrivateHost, PrivateHost]
  const { init, backup } = await startMembers(first, second, third)
  const { subnet } = (await statusOf(first)).lease
  await init.interrupt()
  for (const line of ['status', 'nodes', 'doctor']) {
    const missed = '2 of 3 members answer: 192.0.2.1 (does not answer)'
    await expect.poll(() => outputOf(third, line), { ...PATIENCE, message: line }).toContain(missed)
  }

  await expectSuccess(second, `init --restore ${backup} --yes`)
  const lines = [
    'init',
    'token',
    'invite db1',
    `backup ${backup}2`,
    `add-member 192.0.2.4 ${backup}3`,
    'network set Backend.MTU=1300 --yes',
    'remove-node 192.0.2.3 --yes',
  ]
  for (const line of lines) expect(await outputOf(first, line), line).toContain('192.0.2.2 has replaced this host')
  await expectSuccess(first, 'leave --member-only --yes')
  await first.sh(`test ! -e ${STORE_DIRECTORY}`)
  await first.startNode('join')
  expect(await statusOf(first)).toMatchObject({ setupRole: 'joined', lease: { subnet } })

  // The command that runs this member also runs the daemon, which must go on.
  await expectSuccess(third, 'leave --member-only --yes')
  await expect.poll(() => knownTo(third), PATIENCE).toEqual(urls(2))
  await expectPing(first, third)
})

test('invited hosts keep their subnets on other hardware, and after a removal', LONG, async () => {
  const [first, second, third] = (await hostsOnBridge(3)) as [PrivateHost, PrivateHost, PrivateHost]
  const newMachine = (host: PrivateHost) =>
    host.sh('rm -f /etc/machine-id; tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id')
  const subnetOf = async (host: PrivateHost): Promise<string> => (await statusOf(host)).lease.subnet
  for (const host of [first, second, third]) await newMachine(host)
  const init = await first.startNode('init --invite-only')
  const firstSubnet = await subnetOf(first)
  await init.interrupt()
  await newMachine(first)
  await move(first, '192.0.2.11')
  expect(await outputOf(first, 'init')).toContain('flannelette init --same-host')
  await first.startNode('init --same-host')
  expect(await subnetOf(first)).toBe(firstSubnet)
  await expectSuccess(first, 'init --same-host')

  const line = joinLineIn(await expectSuccess(first, 'invite db1'))
  const join = await second.startNode(line)
  const subnet = await subnetOf(second)
  expect(await outputOf(third, `${line} --same-host`)).toMatch(/192\.0\.2\.2.* still runs/)
  await join.interrupt()
  await newMachine(second)
  await move(second, '192.0.2.12')
  const spare = await second.startNode('join --same-host')
  await expectPing(second, first)

  await expectSuccess(first, 'remove-node db1 --yes')
  await expect.poll(() => outputOf(second, 'status'), PATIENCE).toMatch(/removed.*flannelette token/)
  await spare.interrupt()
  expect(await outputOf(second, line)).toContain('no longer accepts the token')
  await second.startNode(joinLineIn(await expectSuccess(first, 'invite db1')))
  expect(await subnetOf(second)).toBe(subnet)
  await expectPing(second, first)
})
