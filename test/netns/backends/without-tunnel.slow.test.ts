// Backends without a tunnel on two hosts: alloc, and extensions whose commands write routes.
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, test } from 'vitest'
import { extensionConfig } from '../../support/docs/backends-page.ts'
import { execIn, ip } from '../../support/host/own-namespace.ts'
import {
  type Host,
  networkStateOf,
  readyDaemon,
  runDaemons,
  startDaemon,
  twoHosts,
  writeConfig,
} from '../../support/lab/daemon-under-test.ts'

const NETWORK = '10.244.0.0/16'

/** Adds an address of the host's subnet to its loopback. */
function addressIn(host: Host): string {
  const subnet = /FLANNEL_SUBNET=(.*)\/24/.exec(readFileSync(host.subnetFile, 'utf8'))![1]!
  ip('-n', host.namespace, 'address', 'add', `${subnet}/32`, 'dev', 'lo')
  return subnet
}

/** Pings that are all answered; repeated, because ping(8) with a count does not wait for late answers. */
async function expectReached({ namespace }: Host, from: string, to: string): Promise<void> {
  const ping = ['ping', '-c', '3', '-i', '0.2', '-W', '5', '-I', from, to]
  await expect.poll(() => execIn(namespace, ...ping)).toContain(' 0% packet loss')
}

const FLAGS = ['--allow-extension', '--on-exit', 'remove']

test('alloc writes a lease and subnet.env with the interface’s MTU, changes nothing else, and warns that --outer-df has no effect', async () => {
  const [first] = twoHosts()
  writeConfig(first.store, { Network: NETWORK, Backend: { Type: 'alloc' } })
  const before = networkStateOf(first)
  const daemon = await readyDaemon(first, 0, ['--outer-df', 'set'])
  expect(daemon.status).toMatchObject({ dataplane: 'none', driver: 'none', lease: { backendType: '' } })
  expect({ ...networkStateOf(first), subnetFile: null }).toEqual(before)
  expect(readFileSync(first.subnetFile, 'utf8')).toContain('FLANNEL_MTU=1500\n')
  expect(daemon.warnings).toEqual([
    expect.stringMatching(/"option-without-effect".*--outer-df has no effect: the backend alloc has no tunnel/),
  ])
  expect(await daemon.end('SIGTERM')).toMatchObject({ exitCode: 0 })
})

test('an extension’s commands connect two hosts: routes follow peers, also one that leaves while no daemon runs; a peer whose command fails is pending', async () => {
  const [first, second] = twoHosts()
  const allowed = join(dirname(first.store), 'may-add')
  const seen = join(dirname(first.store), 'seen')
  const adds = `test -e ${allowed} && cat >> ${seen} && ip route replace "$SUBNET" via "$PUBLIC_IP" dev eth0`
  writeConfig(first.store, {
    Network: NETWORK,
    Backend: {
      Type: 'extension',
      Shell: true,
      PreStartupCommand: 'echo "I am $(hostname -I)"',
      SubnetAddCommand: adds,
      SubnetRemoveCommand: 'ip route delete $SUBNET',
    },
  })
  const here = await readyDaemon(first, 0, FLAGS)
  const there = startDaemon(second, FLAGS)
  await expect.poll(() => here.status?.pendingPeers).toBe(1)
  const pending = { way: 'none', why: expect.stringContaining('SubnetAddCommand failed') }
  await expect.poll(() => here.status?.peers[0]?.ways?.[0]).toMatchObject(pending)
  expect(here.status).toMatchObject({ state: 'degraded', dataplane: 'commands' })
  writeFileSync(allowed, '')
  await Promise.all([here.ready(1), there.ready(1)])
  const routeTo = (host: Host) => ip('-n', host.namespace, 'route', 'show', 'root', NETWORK)
  const from = addressIn(first)
  const to = addressIn(second)
  await expectReached(first, from, to)
  expect(readFileSync(seen, 'utf8')).toContain('I am 192.0.2.2')
  expect(await there.end('SIGTERM')).toMatchObject({ exitCode: 0 })
  expect(routeTo(second)).toBe('')
  // The peer leaves while no daemon runs.
  await here.end('SIGKILL')
  expect(routeTo(first)).not.toBe('')
  rmSync(join(first.store, 'subnets', `${to.replace(/\.\d+$/, '.0')}-24`), { force: true })
  const again = await readyDaemon(first, 0, FLAGS)
  await expect.poll(() => routeTo(first)).toBe('')
  expect(again.warnings).toEqual([])
  expect(await again.end('SIGTERM')).toMatchObject({ exitCode: 0 })
  expect(existsSync(first.subnetFile)).toBe(false)
})

test('the extension of docs/backends.md connects two hosts without a shell, and leaves nothing', async () => {
  const [first, second] = twoHosts()
  writeConfig(first.store, extensionConfig())
  const before = networkStateOf(first).routes
  const daemons = await runDaemons([first, second], FLAGS)
  const from = addressIn(first)
  const to = addressIn(second)
  await expectReached(first, from, to)
  for (const daemon of daemons) expect(daemon.warnings).toEqual([])
  await Promise.all(daemons.map((daemon) => daemon.end('SIGTERM')))
  expect(networkStateOf(first).routes).toEqual(before)
})

test.each(['PreStartupCommand', 'PostStartupCommand'])(
  '%s that fails ends the start with 1 and says why',
  async (key) => {
    const [host] = twoHosts()
    const Backend = { Type: 'extension', Shell: true, [key]: 'echo the radio is off; exit 4' }
    writeConfig(host.store, { Network: NETWORK, Backend })
    const daemon = startDaemon(host, ['--allow-extension'])
    expect(await daemon.exited()).toBe(1)
    expect(daemon.messages.join()).toContain(`Backend.${key} failed (exit code 4): the radio is off`)
    expect(existsSync(host.subnetFile)).toBe(false)
  },
)

test('without --allow-extension no command runs, and a node keeps its previous config', async () => {
  const [host] = twoHosts()
  const proof = join(dirname(host.store), 'has-run')
  const withCommand = { Network: NETWORK, Backend: { Type: 'extension', PreStartupCommand: `touch ${proof}` } }
  writeConfig(host.store, withCommand)
  expect(await startDaemon(host).exited()).toBe(2)

  writeConfig(host.store, { Network: NETWORK, Backend: { Type: 'host-gw' } })
  const running = await readyDaemon(host, 0, ['--apply-config'])
  writeConfig(host.store, withCommand)
  const refused = { dataplane: 'routes', conditions: [{ code: 'config-refused' }] }
  await expect.poll(() => running.status).toMatchObject(refused)
  await running.end('SIGTERM')
  const restarted = startDaemon(host)
  await expect.poll(() => restarted.status).toMatchObject({ ...refused, pid: restarted.pid })
  expect(existsSync(proof)).toBe(false)
})
