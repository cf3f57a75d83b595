// What cleanup recognizes as ours and removes, on a host without a running daemon.
// @module-tag firewall
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, existsSync, linkSync, mkdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { parsePrefix } from '../../../dataplane/wire/prefix.ts'
import { silentLog } from '../../../src/base/log.ts'
import { planCleanup, runCleanup, stepText } from '../../../src/daemon/node/cleanup.ts'
import { OwnInstance } from '../../../src/daemon/own-instance.ts'
import { attempt, inNamespace } from '../../../src/host/command.ts'
import { configureOverlayLink } from '../../../src/host/overlay-link.ts'
import { listInstances, recordPath } from '../../../src/model/instances/registry.ts'
import { StateDirectory } from '../../../src/model/state/state-directory.ts'
import { writeSubnetFile } from '../../../src/model/state/subnet-file.ts'
import { ip, ownNamespace } from '../../support/host/own-namespace.ts'
import { alteredLease, hostLease } from '../../support/host/peer-lease.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { flannelette, withEmptyRegistry } from '../../support/lab/daemon-under-test.ts'

const NETWORK = parsePrefix('10.244.0.0/16')!
const SUBNET = parsePrefix('10.244.1.0/24')!

function emptyHost() {
  const directory = temporaryDirectory()
  const stateDirectory = `${directory}/state of mine`
  mkdirSync(stateDirectory)
  const subnetFile = `${directory}/subnet.env`
  const subnets = { network: NETWORK, subnet: SUBNET, ipv6Network: null, ipv6Subnet: null }
  writeSubnetFile(subnetFile, { ...subnets, mtuBytes: 1450, ipMasq: false })
  const options = { subnetFile, stateDirectory, state: true, registryDirectory: `${directory}/registry` }
  return { ...options, wireguardSocketDirectory: directory, namespace: ownNamespace() }
}

test('a subnet.env that no other trace of the daemon confirms stays, and what another program made is no step', async () => {
  const host = emptyHost()
  writeFileSync(`${host.stateDirectory}/notes`, 'of another program')
  ip('-n', host.namespace, 'link', 'add', 'flannel.1', 'type', 'bridge')
  ip('-n', host.namespace, 'link', 'set', 'flannel.1', 'up')
  ip('-n', host.namespace, 'route', 'add', '10.244.0.0/16', 'dev', 'flannel.1', 'proto', '143')
  const plan = await planCleanup(host)
  expect(plan.steps).toEqual([])
  expect(plan.kept).toEqual([expect.stringContaining('subnet.env stays')])
})

test('without the permission to read rules and devices cleanup makes no statement about them', {
  tags: ['root'],
}, async () => {
  const command = flannelette('cleanup', '--dry-run', '--state-dir', temporaryDirectory())
  const result = await attempt(['setpriv', '--reuid', '65534', '--clear-groups', ...command])
  expect(result).toMatchObject({
    exitCode: 5,
    stderr: expect.stringMatching(/CAP_NET_ADMIN is missing.* as root/),
  })
})

test('a device of ours confirms the subnet.env; a file of another program keeps its directory', async () => {
  const host = emptyHost()
  writeFileSync(`${host.stateDirectory}/notes`, 'of another program')
  writeFileSync(`${host.stateDirectory}/mac`, '0a:00:00:00:00:01\n')
  ip('-n', host.namespace, 'link', 'add', 'flannel.9', 'type', 'bridge')
  ip('-n', host.namespace, 'link', 'set', 'flannel.9', 'up', 'alias', 'flannelette')
  ip('-n', host.namespace, 'address', 'add', '10.244.1.0/32', 'dev', 'flannel.9')
  ip('-n', host.namespace, 'route', 'add', '10.244.0.0/16', 'dev', 'flannel.9', 'proto', '142')
  const plan = await planCleanup(host)
  expect(plan.steps.map(stepText)).toEqual([
    'ip route delete 10.244.0.0/16 dev flannel.9 proto 142',
    'ip link delete dev flannel.9',
    `rm -f ${host.subnetFile}`,
    `rm -f '${host.stateDirectory}/mac'`,
  ])
  await runCleanup(host, plan)
  expect([existsSync(host.subnetFile), existsSync(`${host.stateDirectory}/notes`)]).toEqual([false, true])
  expect(await planCleanup(host)).toEqual({ steps: [], kept: [] })
})

test("routes of the operator that equal ours are not rewritten, and are no steps; flanneld's is taken over", {
  tags: ['tun'],
}, async () => {
  const host = emptyHost()
  const on = (line: string) => ip('-n', host.namespace, ...line.split(' '))
  const overlay = { name: 'flannel.1', mtuBytes: 1450, queuePackets: 500 }
  const configure = () =>
    configureOverlayLink({ ...overlay, networks: [{ network: NETWORK, address: SUBNET.address }] }, host)
  on('tuntap add dev flannel.1 mode tun')
  await configure()
  on('route replace 10.244.0.0/16 dev flannel.1')
  await configure()
  expect(on('route show 10.244.0.0/16')).toContain('proto 142')
  on('route replace 10.244.0.0/16 dev flannel.1 proto static src 10.244.1.0')
  on('route add 10.244.0.0/16 dev flannel.1 proto 142 table 100')
  await configure()
  expect(on('route show 10.244.0.0/16')).toContain('proto static')
  const { steps } = await planCleanup(host)
  expect(steps.map(stepText).filter((step) => step.startsWith('ip route'))).toEqual([])
})

test('beside a flanneld, which may have taken them over, the device and subnet.env stay', async () => {
  const { namespace, stateDirectory, subnetFile } = emptyHost()
  ip('-n', namespace, 'link', 'add', 'flannel.1', 'type', 'bridge')
  ip('-n', namespace, 'link', 'set', 'flannel.1', 'alias', 'flannelette')
  ip('-n', namespace, 'address', 'add', '10.244.1.0/32', 'dev', 'flannel.1')
  const program = `${temporaryDirectory()}/flanneld`
  copyFileSync('/bin/sh', program)
  const [first, ...words] = inNamespace(namespace, [program, '-c', 'echo started; read line'])
  const flanneld = spawn(first!, words)
  const ended = once(flanneld, 'close')
  onTestFinished(async () => {
    flanneld.stdin.end()
    await ended
  })
  await once(flanneld.stdout, 'data')
  const cleanup = flannelette('cleanup', '--yes', '--state-dir', stateDirectory, '--subnet-file', subnetFile)
  const result = await attempt(withEmptyRegistry(cleanup), { namespace, timeoutMs: 60_000 })
  expect(result).toMatchObject({ exitCode: 0, stderr: expect.stringContaining('flanneld runs') })
  expect(existsSync(subnetFile)).toBe(true)
  expect(ip('-n', namespace, 'link', 'show')).toContain('flannel.1')
})

test('the socket of a killed WireGuard program is removed, but not while a program listens on it', async () => {
  const host = emptyHost()
  const socket = `${host.wireguardSocketDirectory}/flannel-wg.sock`
  // A server removes the name that it has bound, so the socket gets a second one.
  const program = createServer((connection) => connection.destroy()).listen(`${socket}.bound`)
  await once(program, 'listening')
  linkSync(`${socket}.bound`, socket)
  const whileListening = await planCleanup(host)
  await once(program.close(), 'close')
  expect(whileListening.kept).toContain(`${socket} stays: a program listens on it`)
  expect(await runCleanup(host, await planCleanup(host))).toEqual([])
  expect(existsSync(socket)).toBe(false)
})

test('a WireGuard key that the lease does not announce stays', async () => {
  const host = emptyHost()
  const attributes = { backendType: 'wireguard', backendData: { PublicKey: Buffer.alloc(32, 1).toString('base64') } }
  const lease = alteredLease(hostLease(1), attributes)
  new StateDirectory(host.stateDirectory, silentLog).writeLease({ lease, config: '{}' })
  writeFileSync(`${host.stateDirectory}/wgkey`, Buffer.alloc(32, 2).toString('base64'))
  const plan = await planCleanup(host)
  await runCleanup(host, plan)
  expect(plan.kept).toContainEqual(expect.stringContaining('wgkey stays'))
  expect(existsSync(`${host.stateDirectory}/wgkey`)).toBe(true)
})

/** A host with a device of ours, and the record of a daemon that was killed. */
async function staleHost() {
  const host = emptyHost()
  ip('-n', host.namespace, 'link', 'add', 'flannel.9', 'type', 'bridge')
  ip('-n', host.namespace, 'link', 'set', 'flannel.9', 'alias', 'flannelette')
  const files = { stateDirectory: `${host.registryDirectory}/of/another`, subnetFile: host.subnetFile }
  const other = new OwnInstance(files, silentLog, host.registryDirectory)
  onTestFinished(() => other.unregister())
  const record = recordPath(host.registryDirectory, 1)
  mkdirSync(host.registryDirectory)
  for (const path of [record, `${host.registryDirectory}/lock`]) writeFileSync(path, '')
  const devices = () => ip('-n', host.namespace, 'link', 'show')
  return { host, other, record, devices, plan: await planCleanup(host) }
}

test('what a daemon claims that starts between the plan and its execution stays', async () => {
  const { host, other, record, devices, plan } = await staleHost()
  expect(plan.steps.map(stepText)).toEqual(expect.arrayContaining(['ip link delete dev flannel.9', `rm -f ${record}`]))
  await other.register()
  await other.claimResources({ devices: ['flannel.9'], networks: ['10.244.0.0/16'], tunnel: null })
  const left = (await runCleanup(host, plan)).map(stepText)
  expect(left).toEqual([
    'ip link delete dev flannel.9',
    `rm -f ${record}`,
    `rm -f ${host.registryDirectory}/lock`,
    `rmdir --ignore-fail-on-non-empty ${host.registryDirectory}`,
  ])
  expect([existsSync(record), existsSync(host.subnetFile)]).toEqual([true, true])
  expect(devices()).toContain('flannel.9')
  expect((await listInstances(host.registryDirectory)).map(({ pid }) => pid)).toEqual([process.pid])
})

test('nothing is removed while a daemon starts that has not yet claimed its resources', async () => {
  const { host, other, record, devices, plan } = await staleHost()
  await other.register()
  await expect(runCleanup(host, plan)).rejects.toMatchObject({ code: 'device-busy' })
  expect(existsSync(record)).toBe(true)
  expect(devices()).toContain('flannel.9')
})

test('on a read-only /run, where no daemon can register, everything is removed without the guard', async () => {
  const { host, devices } = await staleHost()
  const run = temporaryDirectory()
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'ro', 'tmpfs', run])
  onTestFinished(() => void execFileSync('umount', [run]))
  const readOnly = { ...host, registryDirectory: `${run}/flannelette/instances` }
  await runCleanup(readOnly, await planCleanup(readOnly))
  expect(existsSync(host.stateDirectory)).toBe(false)
  expect(devices()).not.toContain('flannel.9')
})

test('the record of a killed daemon is removed, with its directory', async () => {
  const host = emptyHost()
  mkdirSync(host.registryDirectory)
  for (const name of ['1-1', 'lock']) writeFileSync(`${host.registryDirectory}/${name}`, '')
  const plan = await planCleanup(host)
  expect(await runCleanup(host, plan)).toEqual([])
  expect(existsSync(host.registryDirectory)).toBe(false)
  expect((await planCleanup(host)).steps).toEqual([])
})
