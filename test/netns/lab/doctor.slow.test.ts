// `flannelette doctor` and `flannelette ping` on the hosts of a lab; host2 has the kernel's VTEP, as a node of flannel has.
import { readFileSync, rmSync } from 'node:fs'
import { describe, expect, onTestFinished, test } from 'vitest'
import { attempt, run } from '../../../src/host/command.ts'
import { loadRuleset, replaceTable } from '../../../src/host/firewall/nftables.ts'
import { hostFiles } from '../../../src/learn/lab/lab-state.ts'
import { runMain } from '../../support/commands/command-line.ts'
import { askDoctor, askInHost, askPing, findingsIn } from '../../support/lab/ask-in-host.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { eventually, killDaemon, labUnderTest, statusOf } from '../../support/lab/lab-under-test.ts'
import { USER_LIMIT } from '../../support/lab/lab-user.ts'

const LAYOUT = { hosts: 3, pods: 1, kernel: ['host2'] }
const lab = labUnderTest({ name: 'doctor', ...LAYOUT })
const ping = (node: string) => askPing(lab(), 'host1', node, '-c', '1')

/** Makes the switch drop larger packets silently. */
async function dropLarger(bytes: number): Promise<void> {
  const where = { namespace: lab().namespace('switch') }
  onTestFinished(() => loadRuleset(replaceTable('bridge', 'hole', ''), where))
  const rule = `chain hole {\ntype filter hook forward priority 0;\nip length > ${bytes} drop\n}`
  await loadRuleset(replaceTable('bridge', 'hole', rule), where)
}

describe('why', () => {
  test('follows a packet through both dataplanes', async () => {
    const page = `${hostFiles('doctor', 'host1').directory}/why.html`
    const { out, code } = await runMain('why', 'pod1.1', 'pod2.1', '--name', 'doctor', '--html', page)
    expect(readFileSync(page, 'utf8')).toMatch(/YES.*lookup.*VXLAN.*fdb/s)
    expect(out).toMatch(/^\S+ Yes: .*host1 +lookup .*host2 +decap .*host2 +fdb .*host1 +source-check /s)
    expect(code).toBe(0)
  })

  test('names the nearest peer of an address without a lease, on a node', async () => {
    const obstacle = {
      reason: 'no-route',
      notes: expect.arrayContaining(['nearest peers: 10.244.3.0/24 at 192.168.56.13 (host3)']),
    }
    const answer = await askInHost(lab(), 'host1', 'why', '10.244.1.2', '10.244.9.7')
    expect(answer).toMatchObject({ exitCode: 1, json: { verdict: 'no', obstacle } })
  })
})

describe('ping', () => {
  test('passes every step to a node whose kernel is the VTEP', async () => {
    const { steps, ...summary } = await ping('host2')
    expect(summary).toMatchObject({
      exitCode: 0,
      version: 1,
      result: 'reached',
      verdicts: 'good good good good good',
    })
    expect(steps[3]!.text).toBe('1450 passes, 1451 too big for the tunnel (1500 − 50); underlay passes 1500')
  })

  test('measures and reports an MTU black hole', async () => {
    await dropLarger(1400)
    const { exitCode, steps } = await ping('host2')
    expect(steps[3]).toMatchObject({
      verdict: 'bad',
      text: '1350 passes, 1351 to 1450 are lost; expected 1450 (1500 − 50)',
      next: expect.stringMatching(/Backend.MTU=1400.*MTU of 1350/),
    })
    expect(exitCode).toBe(1)
  })
})

describe('doctor', () => {
  test('finds nothing on a healthy host whose peers all answer', async () => {
    const { exitCode, report, failed } = await askDoctor(lab(), 'host1', '--peers', '--strict')
    expect(failed).toEqual([])
    expect(report).toMatchObject({ version: 1, healthy: true })
    expect(report.connections).toMatchObject(
      ['gateway', 'peer', 'peer', 'host', 'peer', 'peer'].map((path) => ({ path, result: 'works' })),
    )
    expect(report.peers).toHaveLength(2)
    for (const row of report.peers) expect(row).toMatchObject({ refused: false, whole: true, fragmented: true })
    expect(exitCode).toBe(0)
  })

  test('makes no statement about the network from another network namespace than the daemon’s', async () => {
    const { stateDirectory, subnetFile } = hostFiles('doctor', 'host1')
    const files = ['--state-dir', stateDirectory, '--subnet-file', subnetFile]
    const { stdout } = await attempt(flannelette('doctor', ...files, '-o', 'json'), USER_LIMIT)
    expect(findingsIn(JSON.parse(stdout)).failed).toEqual(['network-namespace'])
  })
})

// A daemon reports a silent peer for a while after the repair, so each test that silences one has its own lab.
describe('doctor on a host with faults', () => {
  const faulty = labUnderTest({ name: 'faulty', ...LAYOUT })

  test('finds faults of forwarding, policy, port, MTU and route, and changes nothing', async () => {
    const where = { namespace: faulty().namespace('host1') }
    const shell = (line: string) => run(['bash', '-c', line], where)
    onTestFinished(async () => {
      await shell(
        'sysctl -qw net.ipv4.ip_forward=1; ip link set eth0 mtu 1500; nft delete table inet test; ip route del 10.244.77.0/24',
      )
      await eventually(() => {
        expect(statusOf(faulty(), 'host1').node?.mtu).toBe(1450)
        expect(readFileSync(hostFiles('faulty', 'host1').subnetFile, 'utf8')).toContain('FLANNEL_MTU=1450')
      })
    })
    await shell(`sysctl -qw net.ipv4.ip_forward=0; ip link set eth0 mtu 1400; ip route add 10.244.77.0/24 dev eth0
      nft 'add table inet test; add chain inet test forward { type filter hook forward priority 0; policy drop; }'
      nft 'add chain inet test in { type filter hook input priority 0; }; add rule inet test in udp dport 8472 counter drop'`)
    // The overlay follows the MTU, the bridge of the pods does not.
    await eventually(() => expect(statusOf(faulty(), 'host1').node?.mtu).toBe(1350))
    const state = () =>
      shell('ip address; ip route; ip neigh show nud permanent; nft -s list ruleset; sysctl net.ipv4.conf')
    const before = await state()
    const { exitCode, failed } = await askDoctor(faulty(), 'host1')
    expect(failed).toEqual(['mtu', 'firewall-port', 'network-route', 'ip-forward', 'forward-policy'])
    expect(exitCode).toBe(1)
    expect(await state()).toBe(before)
  })
})

describe('doctor and a firewall that filters by source port', () => {
  const filtered = labUnderTest({ name: 'ports', ...LAYOUT })
  const inHost1 = (line: string) => run(['sh', '-c', line], { namespace: filtered().namespace('host1') })

  // host2 has the kernel's VTEP, and host3 the userspace dataplane.
  test.each([
    ['pod2.1', '192.168.56.12', '32768-60999', true],
    ['pod3.1', '192.168.56.13', '61001-63999', true],
    ['pod2.1', '192.168.56.12', '61001-63999', false],
    ['pod3.1', '192.168.56.13', '32768-60999', false],
  ])('agree with the ping to %s if %s may send from %s', async (pod, peer, ports, passes) => {
    onTestFinished(async () => void (await inHost1('nft delete table inet test')))
    await inHost1(`nft 'add table inet test; add chain inet test in { type filter hook input priority 0; }
      add rule inet test in ip saddr ${peer} udp dport 8472 udp sport != ${ports} drop'`)
    expect((await filtered().ping('pod1.1', pod, { count: 1 })).received).toBe(passes ? 1 : 0)
    const { errors } = await askDoctor(filtered(), 'host1')
    expect(errors.map(({ check }) => check)).toEqual(passes ? [] : ['firewall-port'])
    expect((await runMain('why', pod, 'pod1.1', '--name', 'ports')).out).toMatch(passes ? /^\S+ Yes/ : /^\S+ No: /)
  })

  test('the status has the ports that the daemon has bound', async () => {
    const bound = [...(await inHost1('ss -Hulnp')).matchAll(/:(6\d{4}) /g)].map(([, port]) => Number(port))
    expect(statusOf(filtered(), 'host1').sourcePorts).toEqual({ first: Math.min(...bound), last: Math.max(...bound) })
  })
})

describe('doctor and a pod of another subnet', () => {
  const stray = labUnderTest({ name: 'stray', hosts: 2, pods: 2 })

  test('names the pod, although the bridge is right', async () => {
    const readdress = 'ip -4 address flush dev eth0; ip address add 10.244.8.3/24 dev eth0'
    await run(['sh', '-c', readdress], { namespace: stray().namespace('pod1.2') })
    const { errors, exitCode } = await askDoctor(stray(), 'host1')
    expect(errors).toMatchObject([{ check: 'pod-addresses', message: expect.stringContaining('pod1.2 (10.244.8.3)') }])
    expect(exitCode).toBe(1)
  })
})

describe('doctor after a crash', () => {
  const crashed = labUnderTest({ name: 'crashed', ...LAYOUT })

  test('reports and bundles the traces of a dead daemon, which `lab heal` starts again', async () => {
    const archive = `${hostFiles('crashed', 'host3').directory}/bundle.tar.gz`
    onTestFinished(() => rmSync(archive, { force: true }))
    await killDaemon(crashed(), 'host3')
    const { exitCode, failed, findings, stderr } = await askDoctor(crashed(), 'host3', '--bundle', archive)
    expect(failed).toEqual(['daemon', 'overlay-device'])
    expect(findings.map(({ check }) => check)).not.toContain('large-packets')
    expect(exitCode).toBe(1)
    expect(stderr).toMatch(/contains, with secrets masked:\n[\s\S]*state-status\.json[\s\S]*daemon\.log/)
    const log = await run(['tar', '-xOzf', archive, 'bundle/daemon.log'])
    expect(log).toBe(readFileSync(hostFiles('crashed', 'host3').log, 'utf8'))
    expect((await askPing(crashed(), 'host1', 'host3', '-c', '1')).steps[1]!.text).toContain('UDP port 8472 is refused')
    expect(await askInHost(crashed(), 'host3', 'status')).toMatchObject({ exitCode: 4, json: { daemon: 'dead' } })
    await crashed().heal('host3')
    expect(await askInHost(crashed(), 'host3', 'status')).toMatchObject({ exitCode: 0, json: { daemon: 'running' } })
  })
})
