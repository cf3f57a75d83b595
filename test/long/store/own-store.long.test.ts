// The store of `init` with real members and daemons. The test's own namespace is the first host.

import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { systemClock } from '../../../src/base/clock.ts'
import { addMemberCommand } from '../../../src/cli/add-member.ts'
import { isInstalled } from '../../../src/host/command.ts'
import type { NodeAccess } from '../../../src/setup/etcd/client.ts'
import { clientOptions } from '../../../src/setup/etcd/client.ts'
import { FLANNELD_FOLDER, inviteFlanneld } from '../../../src/setup/hosts/invite-flanneld.ts'
import { verifyJoin } from '../../../src/setup/logins/redeem-token.ts'
import { addMember } from '../../../src/setup/members/add-member.ts'
import { responds } from '../../../src/setup/members/membership.ts'
import { prepareStore } from '../../../src/setup/members/prepare.ts'
import { PREFIX, startOnEtcd, stateOf } from '../../support/etcd/etcd-network.ts'
import { admit, firstHost } from '../../support/etcd/first-host.ts'
import { startKeeperIn } from '../../support/etcd/keeper.ts'
import { createOwnStore, etcdctlAsRoot, MemberProcess, shellLine, tlsFlagsOf } from '../../support/etcd/own-store.ts'
import { execIn, ip, ownNamespace } from '../../support/host/own-namespace.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { flannelette, type Host, RunningDaemon } from '../../support/lab/daemon-under-test.ts'

const FIRST = '198.18.9.1'
const BRIDGE = 'flx-own-store'

/** The store on the first host, and two further hosts on its link. */
async function threeHosts() {
  const files = temporaryDirectory()
  ip('link', 'add', BRIDGE, 'up', 'type', 'bridge')
  onTestFinished(() => void ip('link', 'delete', BRIDGE))
  ip('address', 'add', `${FIRST}/24`, 'dev', BRIDGE)
  const [second, third] = [2, 3].map((last): Host => {
    const namespace = ownNamespace()
    const address = `198.18.9.${last}`
    const port = `flx-own-${last}`
    ip('link', 'add', port, 'up', 'master', BRIDGE, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', namespace)
    onTestFinished(() => void ip('link', 'delete', port))
    ip('-n', namespace, 'address', 'add', `${address}/24`, 'dev', 'eth0')
    ip('-n', namespace, 'link', 'set', 'eth0', 'up')
    return {
      namespace,
      address,
      store: 'etcd',
      stateDirectory: `${files}/state${last}`,
      subnetFile: `${files}/env${last}`,
    }
  }) as [Host, Host]
  const store = await createOwnStore(FIRST)
  const flagsOf = ({ username, password, caPem, certPem, keyPem }: NodeAccess) => [
    ...Object.entries({ cafile: caPem, certfile: certPem, keyfile: keyPem }).map(([name, text]) => {
      const file = `${files}/${username}.${name}`
      writeFileSync(file, text)
      return `--etcd-${name}=${file}`
    }),
    `--etcd-username=${username}`,
    `--etcd-password=${password}`,
  ]
  const start = (host: Host, name: string, access: NodeAccess) => {
    const servers = access.endpoints.map((url) => ({ url }))
    return startOnEtcd(host, servers, [...flagsOf(access), `--host-name=${name}`])
  }
  const join = async (host: Host, name: string) => start(host, name, await admit(store, name))
  return { files, second, third, store, join, start }
}

function ping(from: Host, to: RunningDaemon): void {
  execIn(from.namespace, 'ping', '-c', '1', '-w', '10', to.overlayAddress)
}

test('nodes forward while the first host is lost, and continue with its backup', async () => {
  const { files, second, third, store, start } = await threeHosts()
  const { directory, member } = store
  const logins = [await admit(store, 'db1'), await admit(store, 'web1')] as const
  await member.stop()
  expect(shellLine(`tar -C ${dirname(directory)} -czf ${files}/backup.tar.gz ${basename(directory)}`).code).toBe(0)
  member.start()
  await store.provision()
  const daemons = [start(second, 'db1', logins[0]), start(third, 'web1', logins[1])]
  await Promise.all(daemons.map((daemon) => daemon.ready(1)))
  const leaseKeys = () => etcdctlAsRoot(directory, `get --prefix --keys-only ${PREFIX}/subnets/`).text
  const before = leaseKeys()

  await expect.poll(() => daemons[0]!.status?.peers[0]?.hostName).toBe('web1')
  const ask = (...words: string[]) =>
    execIn(second.namespace, ...flannelette(...words, '--state-dir', second.stateDirectory))
  expect(ask('status')).toMatch(/^web1 +198\.18\.9\.3 /m)
  expect(ask('ping', 'web1', '-c', '1')).toContain('198.18.9.3 (web1)')
  expect(ask('why', daemons[0]!.overlayAddress, daemons[1]!.overlayAddress)).toMatch(/\(to\s+the\s+node\s+web1\)/)
  expect(ask('why', 'db1', 'web1')).toContain('198.18.9.3')

  await member.stop('SIGKILL')
  rmSync(directory, { recursive: true })
  for (const daemon of daemons) await stateOf(daemon, 'degraded', 10_000)
  ping(second, daemons[1]!)

  expect(shellLine(`tar -C ${dirname(directory)} -xzf ${files}/backup.tar.gz`).code).toBe(0)
  await prepareStore(store.plan)
  member.start()
  expect((await store.provision()).token).toBe(store.token)
  await expect.poll(leaseKeys, { timeout: 60_000, interval: 500 }).toBe(before)
  await Promise.all(daemons.map((daemon) => daemon.ready(1)))
  ping(second, daemons[1]!)
})

test('the store grows to three members, and survives the first', async () => {
  const { files, second, third, store, join, start } = await threeHosts()
  const { directory, member } = store
  const ofMembers = await admit(store, 'members')
  for (const { address, namespace } of [second, third]) {
    const home = `${files}/${address}`
    const add = (target: string) => addMember({ directory, home, address, target }, systemClock())
    const output = { out: vi.fn(), err: vi.fn() }
    await addMemberCommand(output, directory).parseAsync([address, `${home}-mislaid`, '--json'], { from: 'user' })
    const { id, ...result } = JSON.parse(output.out.mock.calls[0]![0])
    expect(result).toEqual({ version: 1, address, directory: `${home}-mislaid` })
    expect(await add(home)).toBe(id)
    expect(etcdctlAsRoot(directory, 'put probe 1').code).toBe(0)
    new MemberProcess(home, namespace)
    startKeeperIn(namespace, home, clientOptions(ofMembers))
    const promote = () => etcdctlAsRoot(directory, `member promote ${id}`).text
    await expect.poll(promote, { timeout: 60_000, interval: 500 }).toMatch(/promoted/)
    await expect.poll(() => etcdctlAsRoot(directory, 'member list').text).not.toContain('unstarted')
    await expect(add(`${home}-again`)).rejects.toThrow(/is already a member/)
  }
  await store.provision()
  const { endpoints } = await verifyJoin(store)
  expect(endpoints.map((url) => new URL(url).hostname)).toEqual([FIRST, second.address, third.address])
  const stranger = shellLine(`etcdctl --endpoints ${endpoints[1]} ${tlsFlagsOf(directory)} get probe`)
  expect(stranger.text).toContain('user name is empty')

  const one = await join(second, 'db1')
  await one.ready(0)
  const access = await admit(store, 'web1')
  await store.keeper.stop()
  await member.stop('SIGKILL')
  await expect.poll(() => responds(clientOptions(access), [endpoints[1]!]), { timeout: 30_000 }).toBe(true)
  const two = start(third, 'web1', access)
  await Promise.all([one.ready(1), two.ready(1)])
  ping(second, two)
})

test('flanneld joins with the login that invite writes, and keeps it after a restart', async (context) => {
  if (!isInstalled('flanneld')) context.skip('flanneld is not in PATH')
  const { files, second, third, store, join } = await threeHosts()
  const daemon = await join(second, 'db1')
  await daemon.ready(0)
  const target = `${files}/login`
  await inviteFlanneld({ directory: store.directory, name: 'old1', subnets: [], address: third.address, target })
  const variables = readFileSync(`${target}/flanneld.env`, 'utf8').replaceAll(FLANNELD_FOLDER, target).trim()
  const flags = ['--iface=eth0', '--iptables-forward-rules=false', `--subnet-file=${third.subnetFile}`]
  for (let start = 1; start <= 2; start++) {
    const flanneld = new RunningDaemon(third, ['env', ...variables.split('\n'), 'flanneld', ...flags])
    await expect.poll(() => flanneld.output, { timeout: 30_000 }).toContain('Running backend')
    await daemon.ready(1)
    ping(third, daemon)
    expect(flanneld.output).not.toMatch(/permission denied|\bdb1\b/)
    await flanneld.end('SIGTERM')
  }
  const host = firstHost(store.directory)
  expect((await host.nodes()).nodes).toContainEqual(expect.objectContaining({ name: 'old1', admitted: 'invitation' }))
  expect((await host.removeNode('old1', '--yes')).outcome).toBe('removed')
  await daemon.ready(0)
})
