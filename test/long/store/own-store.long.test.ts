// The store of `init` with real members and daemons. The test's own namespace is the first host.
import { appendFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { addMemberCommand } from '../../../src/cli/add-member.ts'
import { isInstalled } from '../../../src/host/command.ts'
import type { NodeAccess } from '../../../src/setup/etcd/client.ts'
import { storePaths } from '../../../src/setup/etcd/layout.ts'
import { verifyJoin } from '../../../src/setup/logins/redeem-token.ts'
import { addMember } from '../../../src/setup/members/add-member.ts'
import { prepareStore } from '../../../src/setup/members/prepare.ts'
import { PREFIX, startOnEtcd, stateOf } from '../../support/etcd/etcd-network.ts'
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
  const { caPem, certPem, keyPem } = store.access
  const tlsFlags = Object.entries({ cafile: caPem, certfile: certPem, keyfile: keyPem }).map(([name, text]) => {
    writeFileSync(`${files}/${name}`, text)
    return `--etcd-${name}=${files}/${name}`
  })
  const flagsOf = ({ username, password }: NodeAccess) => [
    ...tlsFlags,
    `--etcd-username=${username}`,
    `--etcd-password=${password}`,
  ]
  const join = async (host: Host, name: string) => {
    const access = await verifyJoin(store)
    const servers = access.endpoints.map((url) => ({ url }))
    return startOnEtcd(host, servers, [...flagsOf(access), `--host-name=${name}`])
  }
  return { files, second, third, store, join, flagsOf }
}

function ping(from: Host, to: RunningDaemon): void {
  execIn(from.namespace, 'ping', '-c', '1', '-w', '10', to.overlayAddress)
}

test('nodes forward while the first host is lost, and continue with its backup', async () => {
  const { files, second, third, store, join } = await threeHosts()
  const { directory, member } = store
  await member.stop()
  expect(shellLine(`tar -C ${dirname(directory)} -czf ${files}/backup.tar.gz ${basename(directory)}`).code).toBe(0)
  member.start()
  await store.provision()
  const daemons = [await join(second, 'db1'), await join(third, 'web1')]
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

test('the store grows to three members, survives the first, and shrinks to one after the loss of two', async () => {
  const { files, second, third, store, join, flagsOf } = await threeHosts()
  const { directory, member } = store
  const others: MemberProcess[] = []
  for (const { address, namespace } of [second, third]) {
    const home = `${files}/${address}`
    const add = (target: string) => addMember({ directory, home, address, target })
    const output = { out: vi.fn(), err: vi.fn() }
    await addMemberCommand(output, directory).parseAsync([address, `${home}-mislaid`, '--json'], { from: 'user' })
    const { id, ...result } = JSON.parse(output.out.mock.calls[0]![0])
    expect(result).toEqual({ version: 1, address, directory: `${home}-mislaid` })
    expect(await add(home)).toBe(id)
    expect(etcdctlAsRoot(directory, 'put probe 1').code).toBe(0)
    others.push(new MemberProcess(home, namespace))
    const promote = () => etcdctlAsRoot(directory, `member promote ${id}`).text
    await expect.poll(promote, { timeout: 60_000, interval: 500 }).toMatch(/promoted/)
    await expect.poll(() => etcdctlAsRoot(directory, 'member list').text).not.toContain('unstarted')
    await expect(add(`${home}-again`)).rejects.toThrow(/is already a member/)
  }
  const { endpoints } = (await store.provision()).access
  expect(endpoints.map((url) => new URL(url).hostname)).toEqual(['127.0.0.1', second.address, third.address])
  const stranger = shellLine(`etcdctl --endpoints ${endpoints[1]} ${tlsFlagsOf(directory)} get probe`)
  expect(stranger.text).toContain('user name is empty')

  const one = await join(second, 'db1')
  await one.ready(0)
  const access = await verifyJoin(store)
  await member.stop('SIGKILL')
  await expect
    .poll(() => verifyJoin({ ...store, address: new URL(endpoints[1]!).host }), { timeout: 30_000 })
    .toBeTruthy()
  const flags = flagsOf(access)
  const two = startOnEtcd(
    third,
    access.endpoints.map((url) => ({ url })),
    flags,
  )
  await Promise.all([one.ready(1), two.ready(1)])
  ping(second, two)

  for (const other of others) await other.stop('SIGKILL')
  const { config } = storePaths(directory)
  appendFileSync(config, 'force-new-cluster: true\n')
  member.start()
  await expect.poll(async () => (await store.provision()).access.endpoints.length, { timeout: 30_000 }).toBe(1)
  await prepareStore(store.plan)
  expect(readFileSync(config, 'utf8')).not.toContain('force-new-cluster')
  const leaseCount = () =>
    etcdctlAsRoot(directory, `get --prefix --keys-only ${PREFIX}/subnets/`).text.match(/-24/g)?.length
  await expect.poll(leaseCount, { timeout: 60_000, interval: 500 }).toBe(2)
})

test('flanneld joins with the user of the nodes', async (context) => {
  if (!isInstalled('flanneld')) context.skip('flanneld is not in PATH')
  const { second, third, store, join, flagsOf } = await threeHosts()
  const daemon = await join(second, 'db1')
  await daemon.ready(0)
  const access = await verifyJoin(store)
  const flags = [`--etcd-endpoints=${access.endpoints[0]}`, ...flagsOf(access), `--subnet-file=${third.subnetFile}`]
  const flanneld = new RunningDaemon(third, ['flanneld', '--iface=eth0', '--iptables-forward-rules=false', ...flags])
  await expect.poll(() => flanneld.output, { timeout: 20_000 }).toContain('Running backend')
  await daemon.ready(1)
  ping(third, daemon)
  expect(daemon.status!.peers[0]!.hostName).toBeUndefined()
  expect(flanneld.output).not.toMatch(/permission denied|\bdb1\b/)
})
