// A network in the v2 key space of a real etcd: a node says so, and `migrate etcd-v2` copies it.
import { expect, test } from 'vitest'
import { attempt, run } from '../../../src/host/command.ts'
import { commandsOfSteps } from '../../support/commands/remedy-steps.ts'
import { makeCertificates } from '../../support/etcd/certificates.ts'
import { CONFIG, PREFIX, startOnEtcd, Underlay } from '../../support/etcd/etcd-network.ts'
import { CLIENT_PORT, EtcdServer, freePort } from '../../support/etcd/etcd-server.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'

const WITH_V2 = ['--enable-v2']
/** A lease as flannel 0.9 wrote it. */
const oldValue = (last: number) =>
  `{"PublicIP":"192.0.2.${last}","BackendType":"vxlan","BackendData":{"VtepMAC":"02:00:00:00:00:0${last}"}}`

function v2Client({ url }: EtcdServer, flags: readonly string[] = [], namespace?: string) {
  const limits = ['--timeout=10s', '--total-timeout=20s']
  return (...words: string[]) =>
    run(['env', 'ETCDCTL_API=2', 'etcdctl', '--endpoints', url, ...limits, ...flags, ...words], { namespace })
}

const migrate = (endpoints: string, ...more: string[]) =>
  attempt(flannelette('migrate', 'etcd-v2', '--etcd-endpoints', endpoints, ...more))

test('a node names the v2 key space, and starts with its old subnet after the command that it prints', async () => {
  const underlay = new Underlay()
  const host = underlay.host(1)
  const { namespace } = host
  const etcd = await EtcdServer.inTest({ ...underlay.place(101), clientPort: CLIENT_PORT, more: WITH_V2 })
  const v2 = v2Client(etcd, [], namespace)
  const [own, other, reserved] = ['7.0-24', '8.0-24', '9.0-24'].map((end) => `${PREFIX}/subnets/10.244.${end}`)
  await v2('set', `${PREFIX}/config`, CONFIG)
  await v2('set', '--ttl', '80000', own!, oldValue(1))
  await v2('set', '--ttl', '5000', other!, oldValue(2))
  await v2('set', reserved!, oldValue(3))
  const v2Index = async () => /Index: +(\d+)\s*$/m.exec(await v2('-o', 'extended', 'get', `${PREFIX}/config`))![0]
  const indexBefore = await v2Index()

  const daemon = startOnEtcd(host, [etcd])
  const waiting = () => daemon.status?.conditions?.find(({ code }) => code === 'store-waiting')
  await expect.poll(() => waiting()?.message, { timeout: 30_000 }).toContain('only in its v2 API')
  const command = `migrate etcd-v2 --etcd-endpoints ${etcd.url} --etcd-prefix ${PREFIX}`
  expect(commandsOfSteps(waiting())).toEqual([`flannelette ${command}`])
  const inHost = (line: string) => attempt(flannelette(...line.split(' ')), { namespace, timeoutMs: 60_000 })
  for (const flags of [`--state-dir ${host.stateDirectory}`, `--preflight --etcd-endpoints ${etcd.url}`]) {
    const { stdout, exitCode } = await inHost(`doctor --json ${flags}`)
    expect([exitCode, stdout]).toEqual([1, expect.stringContaining(command)])
  }

  const { revision } = etcd
  expect(await inHost(`${command} --dry-run`)).toMatchObject({
    exitCode: 0,
    stdout: expect.stringMatching(/10\.244\.8\.0-24 +192\.0\.2\.2 +in 1h\S* +copy\n.*192\.0\.2\.3 +never +copy/),
  })
  expect(await inHost(command)).toMatchObject({ exitCode: 2, stderr: expect.stringContaining('--yes') })
  expect(etcd.revision).toBe(revision)

  expect(await inHost(`${command} --yes`)).toMatchObject({ exitCode: 0, stdout: expect.stringContaining('Copied 4') })
  await daemon.ready(2)
  expect(daemon.status!.lease!.subnet).toBe('10.244.7.0/24')
  expect([etcd.value(other!), etcd.leaseId(reserved!)]).toEqual([oldValue(2), '0'])
  expect(etcd.secondsLeft(other!)).toBeGreaterThan(4800)
  expect(etcd.secondsLeft(other!)).toBeLessThanOrEqual(5000)

  const again = JSON.parse((await inHost(`${command} --yes --json`)).stdout) as { keys: { state: string }[] }
  expect(again.keys.map(({ state }) => state)).toEqual(['present', 'present', 'present', 'present'])
  expect(await v2Index()).toBe(indexBefore)
})

test('certificates and passwords count as for run, and a dead endpoint is passed over', async () => {
  const { server, client } = makeCertificates(temporaryDirectory())
  const etcd = await EtcdServer.inTest({ tls: server, more: WITH_V2 })
  const v2 = v2Client(etcd, ['--ca-file', client.ca, '--cert-file', client.cert, '--key-file', client.key])
  await v2('set', '/a b/config', CONFIG)
  await v2('user', 'add', 'root:v2 secret')
  await v2('auth', 'enable')
  await v2('-u', 'root:v2 secret', 'role', 'remove', 'guest')
  etcd.ctl('user', 'add', 'root:v2 secret')
  etcd.ctl('auth', 'enable')

  const endpoints = `https://127.0.0.1:${await freePort()},${etcd.url}`
  const tls = ['--etcd-cafile', client.ca, '--etcd-certfile', client.cert, '--etcd-keyfile', client.key]
  const as = (password: string, files = tls) =>
    migrate(endpoints, '--yes', '--etcd-prefix=/a b', ...files, '--etcd-username=root', `--etcd-password=${password}`)
  expect(await as('v2 secret', [])).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('--etcd-cafile') })
  const denied = await as('wrong secret')
  expect(denied).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('denies access to user "root"') })
  expect(denied.stderr).not.toContain('secret')
  expect(await as('v2 secret')).toMatchObject({ exitCode: 0, stdout: expect.stringContaining('Copied 1 key.') })
  expect(etcd.ctl('--user', 'root:v2 secret', 'get', '--print-value-only', '/a b/config').trim()).toBe(CONFIG)
})

test('an etcd without the API v2 is named as such', async () => {
  const etcd = await EtcdServer.inTest()
  const { exitCode, stderr } = await migrate(etcd.url, '--yes')
  expect([exitCode, stderr]).toEqual([1, expect.stringMatching(/does not serve the API v2.*--enable-v2/s)])
})
