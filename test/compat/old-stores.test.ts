// This build runs the oldest stores with a real etcd, from samples: whole hosts of version 0.3.0, and a backup of 0.4.0.
// Their shared login ends, and each host keeps its subnet until it joins again.
import { writeFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { endProcesses, identify } from '../../src/host/process.ts'
import { isSharedCertificate } from '../../src/setup/etcd/client-identity.ts'
import { STORE_DIRECTORY, storePaths } from '../../src/setup/etcd/layout.ts'
import { admissionsAt, askEtcd, filesBelow } from '../support/compat/host-samples.ts'
import { samplesOf } from '../support/compat/samples.ts'
import { OPERATOR_LINE } from '../support/compat/stored-by-setup.ts'
import { archiveOfHosts, printedIn, restoreCommand } from '../support/compat/whole-hosts.ts'
import { expectSuccess, hostsOnBridge, membersAt, PATIENCE } from '../support/host/member-steps.ts'
import type { PrivateHost } from '../support/host/private-host.ts'
import {
  expectPing,
  expectRefusal,
  joinLineIn,
  OPTIONS_FILE,
  statusOf,
  twoPrivateHosts,
} from '../support/host/setup-steps.ts'
import { temporaryDirectory } from '../support/host/temporary-directory.ts'

const ARCHIVE = archiveOfHosts('without-systemd')
const { config: ETCD_CONFIG, data: ETCD_DATA } = storePaths(STORE_DIRECTORY)

/** Gives two of three hosts their files, and starts the second member by hand. `before` is their state without a network. */
async function storedNetwork() {
  const [first, second, third] = (await hostsOnBridge(3)) as [PrivateHost, PrivateHost, PrivateHost]
  await second.sh(`printf '${OPERATOR_LINE}' >${OPTIONS_FILE}`)
  const before = [await first.state(), await second.state()]
  await first.sh(restoreCommand(ARCHIVE, 'host1'))
  await second.sh(restoreCommand(ARCHIVE, 'host2'))
  const etcd = identify(Number(await second.sh(`etcd --config-file=${ETCD_CONFIG} >/dev/null 2>&1 & printf $!`)))!
  onTestFinished(() => endProcesses([etcd], PATIENCE.timeout))
  const stored = await filesBelow(first, STORE_DIRECTORY)
  await expectRefusal(first, 'init', /flannelette init --yes/)
  expect(await filesBelow(first, STORE_DIRECTORY)).toEqual(stored)
  const init = await first.startNode('init --yes')
  const users = async (): Promise<string[]> => (await askEtcd(first, 'user list')).users
  await expect.poll(users, PATIENCE).toContainEqual(expect.stringMatching(/^member-/))
  const { join: oldJoin, subnets } = await printedIn(ARCHIVE)
  return { first, second, third, init, before, oldJoin, subnets, join: joinLineIn(init.output.stdout) }
}

/** Joins with the folder that `add-member` of 0.3.0 has made. */
async function joinAsMember(third: PrivateHost, join: string): Promise<void> {
  const directory = temporaryDirectory()
  await third.sh(`tar -xpf ${ARCHIVE} -C ${directory} folder`)
  await third.startNode(`${join} --member ${directory}/folder`)
}

const ALL_WITH_LOGINS = { '192.0.2.1': 'token', '192.0.2.2': 'token', '192.0.2.3': 'token' }

async function expectNoSharedLogin(first: PrivateHost): Promise<void> {
  const { users } = await askEtcd(first, 'user list')
  expect(users.filter((user: string) => user === 'node' || user === 'join')).toEqual([])
  const files = await filesBelow(first, STORE_DIRECTORY)
  expect(JSON.parse(files['store.json']!).version).toBe(2)
  expect(files['member/client.pem']!.split(/(?=-----BEGIN)/).filter(isSharedCertificate)).toEqual([])
}

test('hosts of 0.3.0 join again and keep their subnets, and an unused folder becomes a voting member', async () => {
  const { first, second, third, join, oldJoin, subnets } = await storedNetwork()
  await expectNoSharedLogin(first)
  const { nodes } = JSON.parse((await first.command('nodes --json')).stdout)
  expect(nodes).toContainEqual(expect.objectContaining({ subnet: subnets[1], isAwaited: true }))
  await expectRefusal(third, oldJoin, /0\.11\.0 or older/)

  // A host that has yet to join again still forwards, and doctor tells it how to join.
  const waiting = await second.startNode('join')
  await expectPing(first, second)
  expect((await second.command('doctor --json')).stdout).toMatch(/still has the shared login.*--token TOKEN/s)
  await waiting.interrupt()
  await second.startNode(join)
  // A member that was started by hand has no keeper, which would give it the new trust.
  await expectSuccess(second, 'leave --member-only --yes')
  await joinAsMember(third, join)
  expect(await admissionsAt(first)).toEqual(ALL_WITH_LOGINS)
  expect([(await statusOf(first)).lease.subnet, (await statusOf(second)).lease.subnet]).toEqual(subnets)
  await expectPing(second, first)
  expect(await first.sh(`cat ${ETCD_CONFIG}`)).toMatch(/^client-transport.*"client-cert-auth":false/m)
  expect(await membersAt(first)).toEqual(['192.0.2.1', '192.0.2.3'])
  await expectPing(third, second)

  // The role of invited hosts is newer than this store.
  expect(await expectSuccess(first, 'invite db1')).toContain('FLT3_')
})

test('`leave` ends a member that was started by hand only with --delete-store, and restores the hosts', async () => {
  const { first, second, init, before, join } = await storedNetwork()
  await second.startNode(`${join} --same-host`)
  expect(await expectSuccess(second, 'leave --yes')).toContain('kept the member')
  await second.sh(`test -d ${ETCD_DATA}/member/wal`)
  expect(await membersAt(first)).toContain('192.0.2.2')

  await second.startNode(join)
  await expectSuccess(second, 'leave --yes --delete-store')
  expect(await membersAt(first)).not.toContain('192.0.2.2')
  await expectSuccess(first, 'leave --yes --force --delete-store')
  await init.ended
  expect([await first.state(), await second.state()]).toEqual(before)
})

test('the oldest backup restores a store that keeps the subnet of its invited host', async () => {
  const [first, second] = await twoPrivateHosts()
  // Both samples come from one network.
  const [backup, invitation] = ['backup', 'invitation'].map((format) => samplesOf(format)[0]!.files)
  const path = `${temporaryDirectory()}/backup`
  writeFileSync(path, backup!['backup in base64']!, 'base64')
  await first.startNode(`init --restore ${path}`)
  await expectNoSharedLogin(first)
  await expectRefusal(second, `join 192.0.2.1 --token ${invitation!.token}`, /0\.11\.0 or older/)
  await second.startNode(`${joinLineIn(await expectSuccess(first, 'invite db1'))} --same-host`)
  expect(await admissionsAt(first)).toEqual({ '192.0.2.1': 'token', '192.0.2.2': 'invitation' })
  const { lease } = JSON.parse(JSON.parse(invitation!['etcd.json']!)['/flannelette/hosts/db1'])
  expect((await statusOf(second)).lease.subnet).toBe(lease.replace('-', '/'))
  await expectPing(second, first)
})
