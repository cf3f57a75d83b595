// The backend `wireguard` between two hosts of a lab: what the underlay and an operator can see, what the tools say, and
// how a node gets over a new key and the end of its program.
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { endProcesses, identify } from '../../../src/host/process.ts'
import { hostFiles, labFiles } from '../../../src/learn/lab/lab-state.ts'
import { DAEMON_GRACE_MS } from '../../../src/learn/lab/lifecycle.ts'
import { socketOfView } from '../../../src/tools/node/node-view.ts'
import { readTables } from '../../../src/tools/web/server/host-rows.ts'
import { ip, linesOf } from '../../support/host/own-namespace.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { answered, untilAnswered } from '../../support/lab/answered.ts'
import { askDoctor, askInHost, askPing } from '../../support/lab/ask-in-host.ts'
import { Capture } from '../../support/lab/capture.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import {
  dropInput,
  eventually,
  expectPodsReachEachOther,
  expectState,
  identityOf,
  ipOn,
  labUnderTest,
  outputOn,
  statusOf,
} from '../../support/lab/lab-under-test.ts'
import { SteadyPing } from '../../support/lab/steady-ping.ts'
import { PRESHARED_KEY, sessionsOf } from '../../support/lab/wireguard-hosts.ts'
import { expectRemedyShowsPing } from '../../support/trace/typed-capture.ts'

const NAME = 'wgpair'
const LIMIT_MS = 30_000
const POD1 = '10.244.1.2'
const POD2 = '10.244.2.2'

const lab = labUnderTest({
  name: NAME,
  backend: 'wireguard',
  backendKeys: { PSK: PRESHARED_KEY },
  hosts: 2,
  pods: 1,
  daemonArguments: ['-v=1'],
})

const keyFileOf = (host: string) => `${hostFiles(NAME, host).directory}/wgkey`
const programOf = (host: string) => statusOf(lab(), host).wireguard!.devices[0]!.pid!
const why = async (...words: string[]) => (await askInHost(lab(), 'host1', 'why', ...words)).json
const captureUnderlay = (filter: string) =>
  Capture.start({ namespace: lab().namespace('host2'), direction: 'inout', filter })

describe('secrecy', () => {
  test('the underlay shows neither payload nor addresses of pods, as it does of hosts', async () => {
    const pattern = '5ec2e7da7a0fa90d'
    const holding = (frames: Uint8Array[], hex: string) =>
      frames.filter((frame) => Buffer.from(frame).includes(hex, 0, 'hex'))
    const ping = (from: string, to: string) =>
      outputOn(lab(), from, 'ping', '-c', '5', '-i', '0.05', '-w', '20', '-s', '1000', '-p', pattern, to)
    const capture = await captureUnderlay('ip')
    await ping('pod1.1', POD2)
    const large = () => capture.frames().filter(({ length }) => length > 1000)
    await expect.poll(() => large().length).toBeGreaterThanOrEqual(10)
    for (const hex of [pattern, '0af401020af40202', '0af402020af40102'])
      expect(holding(capture.frames(), hex)).toEqual([])

    const [frame] = large()
    const explained = await askInHost(lab(), 'host1', 'explain', Buffer.from(frame!).toString('hex'))
    expect(explained.stdout).toContain('a WireGuard data message, which is encrypted')

    await ping('host1', lab().endpoint('host2').address)
    await expect.poll(() => holding(capture.frames(), pattern).length).toBeGreaterThanOrEqual(10)
    await capture.stop()
  })

  test('no log, status, bundle, command line or environment has the private key or the PSK', async () => {
    const { log, statusFile } = hostFiles(NAME, 'host1')
    const bundle = join(temporaryDirectory(), 'bundle.tar.gz')
    await askDoctor(lab(), 'host1', '--bundle', bundle, '--log-file', log)
    const pids = linesOf(ip('netns', 'pids', lab().namespace('host1')))
    expect(pids).toContain(String(programOf('host1')))
    const ofProcesses = [programOf('host1'), statusOf(lab(), 'host1').pid].flatMap((pid) => [
      `/proc/${pid}/cmdline`,
      `/proc/${pid}/environ`,
    ])
    const texts = [
      execFileSync('tar', ['-xzOf', bundle], { encoding: 'utf8', maxBuffer: 64 << 20 }),
      await outputOn(lab(), 'host1', ...flannelette('status', '-o', 'wide')),
      await outputOn(lab(), 'host1', ...flannelette('config', 'check', `${labFiles(NAME).store}/config`)),
      ...[log, statusFile, ...ofProcesses].map((path) => readFileSync(path, 'latin1')),
    ].join('\n')
    expect(texts).toContain(statusOf(lab(), 'host1').wireguard!.publicKey)
    // The socket of the program takes keys in hex.
    for (const secret of [readFileSync(keyFileOf('host1'), 'utf8').trim(), PRESHARED_KEY]) {
      const forms = [secret.slice(0, 43), Buffer.from(secret, 'base64').toString('hex')]
      expect(forms.filter((form) => texts.includes(form))).toEqual([])
    }
  })
})

describe('the tools', () => {
  test('find nothing wrong, and follow a packet through both devices', async () => {
    expect((await askDoctor(lab(), 'host1', '--peers')).failed).toEqual([])
    expect((await askPing(lab(), 'host1', 'host2')).verdicts).toBe('good good good good good')
    expect(await why(POD1, POD2)).toMatchObject({ verdict: 'not-here', obstacle: null })
    expect(await why(POD1, '10.244.9.2')).toMatchObject({ verdict: 'no', obstacle: { step: 'lookup' } })
    const status = statusOf(lab(), 'host1')
    const socket = socketOfView({ status, stateDirectory: hostFiles(NAME, 'host1').stateDirectory })
    const { routes } = await readTables(socket, status)
    expect(routes).toEqual([{ subnet: '10.244.2.0/24', via: '192.168.56.12:51820', device: 'flannel-wg' }])
  })

  test('why gives the size that the datagram has on the wire', async () => {
    const capture = await captureUnderlay('udp and greater 500')
    await lab().ping('pod1.1', 'pod2.1', { sizeBytes: 1001 - 28 })
    const [frame] = await capture.stop(1)
    const answer = await why('pod1.1', 'pod2.1', '--size', '1001', '--name', NAME)
    expect(answer.verdict).toBe('yes')
    expect(JSON.stringify(answer)).toContain(`: ${frame!.length - 14} bytes to 192.168.56.12 port 51820`)
  })

  test('trace and explain --simulate say that they cannot follow it', async () => {
    const trace = await lab().exec('host1', flannelette('trace'))
    expect(trace).toMatchObject({ exitCode: 2, stderr: expect.stringContaining('trace --connections') })
    await expectRemedyShowsPing(trace.stderr, lab().namespace('host1'), () => lab().ping('pod1.1', 'pod2.1'))
    const header = '450000544e2240004001d39f0af401000af40200'
    const simulation = await lab().exec('host1', flannelette('explain', '--simulate', header))
    expect(simulation).toMatchObject({ exitCode: 2, stderr: expect.stringContaining('uses WireGuard') })
  })

  test('name the rule that drops the tunnel, and on the other host the causes of its silence', async () => {
    const remove = await dropInput(lab(), 'host2', 'udp dport 51820')
    onTestFinished(async () => {
      await remove()
      await untilAnswered(lab().namespace('pod1.1'), POD2, LIMIT_MS)
    })
    const steady = new SteadyPing(lab().namespace('pod1.1'), POD2)
    expect((await askDoctor(lab(), 'host2')).errors.map(({ check }) => check)).toContain('firewall-port')
    const answer = await why('pod1.1', 'pod2.1', '--name', NAME)
    expect(answer).toMatchObject({ verdict: 'no', obstacle: { where: 'host2', step: 'firewall' } })
    const { steps } = await askPing(lab(), 'host1', 'host2', '-c', '1')
    expect(steps[2]).toMatchObject({ verdict: 'bad', next: expect.stringMatching(/last handshake.*doctor/) })
    await eventually(() => expect(statusOf(lab(), 'host1').peers[0]!.state).toBe('no-answer'), LIMIT_MS)
    expect((await askDoctor(lab(), 'host1')).failed).toContain('silence')
    await steady.first(0)
  })
})

describe('a node', () => {
  test('whose program is killed starts another one, and sends nothing unencrypted meanwhile', async () => {
    // Without the device, packets of pods would follow this route.
    ipOn(lab(), 'host1', 'route', 'replace', 'default', 'via', lab().endpoint('host2').address)
    const capture = await captureUnderlay('net 10.244.0.0/16')
    const steady = new SteadyPing(lab().namespace('pod1.1'), POD2)
    await steady.nextAnswer()
    const killed = programOf('host1')
    process.kill(killed, 'SIGKILL')
    await eventually(() => expect(programOf('host1') ?? killed).not.toBe(killed), LIMIT_MS)
    await untilAnswered(lab().namespace('pod2.1'), POD1, LIMIT_MS)
    await expectState(lab(), 'host1', 'ready')
    await steady.end()
    expect(await capture.stop()).toEqual([])
    await eventually(() => expect(statusOf(lab(), 'host1').counters['wireguard.restarts']).toBe(1), LIMIT_MS)
  })

  test('that reboots has a new key, which replaces the old one on its peer', async () => {
    const { subnet } = identityOf(lab(), 'host2')
    const oldKey = statusOf(lab(), 'host2').wireguard!.publicKey
    await stopWithProgram('host2')
    rmSync(keyFileOf('host2'))
    await lab().restart('host2')
    const { publicKey } = statusOf(lab(), 'host2').wireguard!
    expect([identityOf(lab(), 'host2').subnet, publicKey === oldKey]).toEqual([subnet, false])
    await untilAnswered(lab().namespace('pod1.1'), POD2, LIMIT_MS)
    await expectPodsReachEachOther(lab(), 2)
    expect(await peersOfDevice('host1')).toEqual([publicKey])
  })

  test('with another PSK reaches no pod', async () => {
    const path = `${labFiles(NAME).store}/config`
    await stopWithProgram('host2')
    writeFileSync(path, readFileSync(path, 'utf8').replace(PRESHARED_KEY, Buffer.alloc(32, 7).toString('base64')))
    await lab().restart('host2')
    expect(await answered(lab().namespace('pod2.1'), POD1, 3, 2000)).toBe(0)
    expect(sessionsOf(statusOf(lab(), 'host2'))).toMatchObject([{ lastHandshake: null }])
    await lab().stopAndStart('host1')
    await untilAnswered(lab().namespace('pod2.1'), POD1, LIMIT_MS)
  })
})

/** Leaves the host as a reboot does: without daemon, program and device. */
async function stopWithProgram(host: string): Promise<void> {
  const program = identify(programOf(host))!
  await endProcesses([lab().host(host).daemon!], DAEMON_GRACE_MS)
  ipOn(lab(), host, 'link', 'delete', 'flannel-wg')
  await endProcesses([program], DAEMON_GRACE_MS)
}

/** Asks `wg`, which looks for the socket at its usual path. */
async function peersOfDevice(host: string): Promise<string[]> {
  const sockets = `${hostFiles(NAME, host).directory}/wireguard`
  expect(readdirSync(sockets)).toContain('flannel-wg.sock')
  const script = 'mkdir -p /run/wireguard && mount --bind "$0" /run/wireguard && wg show flannel-wg peers'
  return linesOf(await outputOn(lab(), host, 'unshare', '--mount', 'sh', '-c', script, sockets))
}
