// `flannelette trace` in a real lab: faults, sources, exit codes, NAT and load.
// test/long/dataplane/each-driver.long.test.ts has the other kinds of tunnel.

import { readFileSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { afterEach, describe, expect, onTestFinished, test } from 'vitest'
import { DROP_REASONS } from '../../../dataplane/index.ts'
import { IP_FAMILIES, IP_VERSIONS } from '../../../src/base/ip-family.ts'
import { shellCommand } from '../../../src/base/shell-command.ts'
import { run } from '../../../src/host/command.ts'
import { hostFiles } from '../../../src/learn/lab/lab-state.ts'
import { askStatus, readStatusFile } from '../../../src/model/instances/status-source.ts'
import { API_SOCKET } from '../../../src/model/state/file-names.ts'
import { printedSteps, runSteps } from '../../support/commands/remedy-steps.ts'
import { NamespaceSocket } from '../../support/host/namespace-socket.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { eventually, labUnderTest, NO_KEEPALIVES, outputOn } from '../../support/lab/lab-under-test.ts'
import { largePings, packetLines, startTrace, traceResult } from '../../support/trace/running-trace.ts'
import { typeCapture } from '../../support/trace/typed-capture.ts'

describe('in a dual-stack lab with a kernel host', () => {
  const lab = labUnderTest({
    name: 'journeys',
    hosts: 3,
    pods: 1,
    kernel: ['host3'],
    family: 'dual',
    daemonArguments: [NO_KEEPALIVES],
  })
  const ping = () => lab().ping('pod1.1', 'pod2.1', { waitMs: 500 })
  const inPod = (command: string) => () => lab().exec('pod1.1', ['bash', '-c', command])
  const inLab = (words: string, send?: () => Promise<unknown>) => traceResult(`--lab journeys ${words}`, send)
  afterEach(() => lab().heal())

  async function whileStopped(host: string, action: () => Promise<unknown>): Promise<void> {
    const { pid } = readStatusFile(hostFiles('journeys', host).stateDirectory)
    process.kill(pid, 'SIGSTOP')
    await action().finally(() => process.kill(pid, 'SIGCONT'))
  }

  test.each(IP_FAMILIES)('the entries of a kernel VTEP are those that the kernel host has, %s', async (family) => {
    const { stdout, stderr } = await inLab('-c 1 src host pod1.1', () => lab().ping('pod1.1', 'pod2.1', { family }))
    const tables = await outputOn(lab(), 'host3', 'sh', '-c', `ip -${IP_VERSIONS[family]} route; ip neigh; bridge fdb`)
    const rows = [...stdout.matchAll(/^ +(?:route|neighbour|FDB) +(.*)/gm)]
    expect(rows).toHaveLength(3)
    for (const [, row] of rows) expect(tables.replace(/ (metric|proto) \w+/g, '')).toContain(row)
    expect(stdout).toContain(`= ${family === 'ipv4' ? 134 : 174} bytes`)
    expect(stderr).toContain('not traced: the packets of host3')
  })

  test('packets to and from the kernel host have the steps of one node', async () => {
    const result = await inLab('-c 2 -o json --peer host3', () => ping().then(() => lab().ping('pod1.1', 'pod3.1')))
    expect(packetLines(result).map(({ verdict, traces }) => `${verdict} ${traces.length}`)).toEqual([
      'sent 1',
      'delivered 1',
    ])
    expect(await traceResult('icmp', undefined, lab().namespace('host3'))).toMatchObject({
      exitCode: 2,
      stderr: expect.stringContaining('flannelette trace --connections'),
    })
  })

  test.each([
    ['203.0.113.9', 'no rule masquerades 10.244.1.2'],
    ['10.96.0.10', 'the rules of kube-proxy are absent'],
  ])('a terminal shows the local cause of a connection to %s that hangs', async (address, cause) => {
    await outputOn(lab(), 'host1', 'ip', 'route', 'add', address, 'via', '192.168.56.12')
    await outputOn(lab(), 'host2', 'ip', 'route', 'add', 'blackhole', address)
    const trace = shellCommand(
      'env',
      'TERM=xterm',
      'COLUMNS=200',
      ...flannelette('trace', '--connections', 'host', address),
    )
    const { output } = await typeCapture(
      shellCommand('script', '--quiet', '--command', `exec ${trace}`, '/dev/null'),
      lab().namespace('host1'),
      inPod(`timeout 3 bash -c "</dev/tcp/${address}/80"`),
      { start: 'tracing the', result: cause },
    )
    expect(output.split('\x1b[H').at(-1)).toMatch(/^tracing the.*no response.*Possible cause.*CONNECTION/s)
  })

  test('a SYN that the receiver drops has no response in trace and explain, and tshark sees each copy once', async () => {
    await outputOn(
      lab(),
      'host2',
      'nft',
      'table inet web { chain c { type filter hook forward priority -5; tcp dport 80 drop; }; }',
    )
    onTestFinished(async () => void (await outputOn(lab(), 'host2', 'nft', 'delete table inet web')))
    const file = `${temporaryDirectory()}/syn.pcapng`
    const { stderr } = await inLab(
      `--max-delay 30s -c 2 -w ${file} tcp`,
      inPod('timeout 4 bash -c "</dev/tcp/10.244.2.2/80"'),
    )
    expect(stderr).toMatch(
      /pod2\.1:80: no response.*reach the kernel of host2.*Cause on host2: .*inet web.*CONNECTION/s,
    )
    expect(stderr).toContain('that rule applies only to certain pods or ports')
    expect(await run(flannelette('explain', file), { timeoutMs: 60_000 })).toMatch(
      /Verdict: no response.*reach the kernel of host2/s,
    )
    const [marked] = await runSteps(printedSteps(stderr), (line) => run(['sh', '-c', line], { timeoutMs: 60_000 }), {
      only: ({ text }) => text.includes('retransmissions'),
    })
    expect(String(marked).trim().split('\n')).toEqual([expect.stringContaining('Retransmission')])
  })

  test('a diagram that is full before the verdict of --until is a failure', async () => {
    const result = await inLab('--diagram text --until dropped icmp', inPod('ping -q -c 110 -i 0.005 10.244.2.2'))
    expect(result).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('is full') })
  })

  test('inner and outer filter must both match', async () => {
    const send = inPod('echo >/dev/udp/10.244.3.2/9; echo >/dev/udp/10.244.2.2/8; echo >/dev/udp/10.244.2.2/9')
    const result = await inLab('-c 1 -o json --outer ip[19]=12 --inner udp[2:2]=9', send)
    expect(await inLab('--inner udp port 9')).toMatchObject({ exitCode: 2, stderr: expect.stringContaining('quotes') })
    expect(packetLines(result)).toMatchObject([
      { destination: '10.244.2.2', destinationPort: 9, traces: { length: 2 } },
    ])
  })

  test('the inner filter sees the bytes behind the snap length', async () => {
    const send = inPod('ping -c 1 -s 400 -p 41 10.244.2.2; ping -c 1 -s 500 -p 42 10.244.2.2')
    const result = await inLab('-c 1 --for 15s -o json icmp[300]=0x42', send)
    expect(packetLines(result)).toMatchObject([{ length: 528, verdict: 'delivered' }])
  })

  test('--drops waits for a drop, ends with 3 without one, and --last-drops has it later', async () => {
    const host = lab().namespace('host1')
    expect(await traceResult('--drops -c 1 --for 1s icmp', ping, host)).toMatchObject({ exitCode: 3, stdout: '' })
    await outputOn(lab(), 'host1', 'ip', 'route', 'add', '10.244.9.0/24', 'dev', 'flannel.1')
    const live = await traceResult('--drops -c 1 --reason no-route', inPod('ping -c 1 -W 1 10.244.9.7'), host)
    for (const { stdout, exitCode } of [live, await inLab('--last-drops --reason no-route')]) {
      expect(stdout).toMatch(/1 tun-read.*no lease covers 10\.244\.9\.7.*icmp-answer.*dropped on host1: no-route/s)
      expect(exitCode).toBe(0)
    }
  })

  test('a firewall shows as a loss over sockets and over the files of both nodes', async () => {
    const hosts = ['host1', 'host2']
    const directory = temporaryDirectory()
    const writers = await Promise.all(hosts.map((host) => startTrace('-o json icmp', lab().namespace(host))))
    const sockets = hosts.map((host) => `--api-socket ${hostFiles('journeys', host).stateDirectory}/${API_SOCKET}`)
    const live = await traceResult(`${sockets.join(' ')} -o json --until lost icmp`, async () => {
      await lab().ping('pod1.1', 'pod2.1')
      await lab().fault({ kind: 'firewall', host: 'host2' })
      await ping()
    })
    await pause(500)
    for (const [index, { child, ended }] of writers.entries()) {
      child.kill('SIGINT')
      expect((await ended).exitCode).toBe(0)
      writeFileSync(`${directory}/${index}`, (await ended).stdout)
    }
    const merged = await traceResult(`-r ${directory}/0 -r ${directory}/1 -o json --html ${directory}/page`)
    for (const result of [live, merged])
      expect(packetLines(result).map(({ verdict }) => verdict)).toEqual(['delivered', 'delivered', 'lost'])
    expect(readFileSync(`${directory}/page`, 'utf8')).toContain('lost between host1 and host2')
  })

  test('a packet that waits for a stalled receiver is delivered, live and in files', async () => {
    const directory = temporaryDirectory()
    const writers = await Promise.all(
      ['host1', 'host2'].map((host) => startTrace('-o json udp port 9', lab().namespace(host))),
    )
    const trace = await startTrace('--lab journeys -c 1 -o json udp port 9')
    await whileStopped('host2', async () => {
      await inPod('echo >/dev/udp/10.244.2.2/9')()
      await pause(4000)
      await expect.poll(() => trace.output.stderr).toContain('the daemon of host2 is stalled')
    })
    const live = await trace.ended
    for (const [index, { child, ended, output }] of writers.entries()) {
      await expect.poll(() => output.stdout).toContain('"packet"')
      child.kill('SIGINT')
      writeFileSync(`${directory}/${index}`, (await ended).stdout)
    }
    for (const result of [live, await traceResult(`-r ${directory}/0 -r ${directory}/1 -o json`)])
      expect(packetLines(result)).toMatchObject([{ verdict: 'delivered', traces: { length: 2 } }])
  })

  test('--nat names a service address and masquerading, for requests and replies', async () => {
    const rules = {
      host1: 'prerouting priority -110; ip daddr 10.96.0.10 dnat to 10.244.2.2',
      host2: 'postrouting priority 90; ip daddr 10.244.2.2 masquerade',
    }
    for (const [host, rule] of Object.entries(rules)) {
      await outputOn(lab(), host, 'nft', `table ip service { chain c { type nat hook ${rule}; }; }`)
      onTestFinished(async () => void (await outputOn(lab(), host, 'nft', 'delete table ip service')))
    }
    const changes = async (words: string, command: string) =>
      (await inLab(`--nat ${words}`, inPod(command))).stdout.match(/(?<=kernel changed the ).*/g)?.sort()
    expect(await changes('-c 2 icmp', 'ping -c 1 10.96.0.10')).toEqual([
      'destination from 10.244.2.1 to 10.244.1.2',
      'destination from 10.96.0.10 to 10.244.2.2',
      'source from 10.244.1.2 to 10.244.2.1',
      'source from 10.244.2.2 to 10.96.0.10',
    ])
    expect(await changes('-c 1 udp', 'echo >/dev/udp/10.96.0.10/53')).toContain(
      'destination from 10.96.0.10:53 to 10.244.2.2:53',
    )
    const plain = await inLab('--nat -c 2 -o json host pod1.1', () =>
      lab().ping('pod1.1', 'pod2.1', { family: 'ipv6' }),
    )
    expect(packetLines(plain).flatMap(({ traces }) => traces.map(({ nat }) => nat))).toEqual(Array(4).fill(null))
  })

  test('a reader that stalls is told of missing records, and reports no packet as lost', async () => {
    const { child, ended, output } = await startTrace('--lab journeys -o line -s 2000 --max-delay 5s icmp')
    child.kill('SIGSTOP')
    expect(
      (await lab().exec('pod1.1', ['bash', '-c', largePings('10.244.2.2')], { timeoutMs: 120_000 })).exitCode,
    ).toBe(0)
    await pause(5000) // every packet is now older than the longest delay
    child.kill('SIGCONT')
    await expect
      .poll(async () => (await inPod('ping -c 1 -s 99 10.244.2.2')()) && output.stdout.includes('127 bytes'), {
        timeout: 60_000,
        interval: 500,
      })
      .toBe(true)
    await pause(2000)
    child.kill('SIGINT')
    const { stderr } = await ended
    expect(stderr).toMatch(/\d+ delivered.*\d+ records not kept/s)
    expect(stderr).not.toMatch(/\d lost/)
  })

  test.each([
    ['tun-queue-full', 'outbound', 'pod1.1', '10.244.3.2'],
    ['rx-queue-full', 'inbound', 'pod3.1', '10.244.1.2'],
  ] as const)('%s is reported with the number and the words of its counter', async (reason, direction, from, to) => {
    const host = lab().namespace('host1')
    const api = `${hostFiles('journeys', 'host1').stateDirectory}/${API_SOCKET}`
    const counter = async () => (await askStatus(api)).counters[`${direction}.lost.${reason}`]!
    const words = ` of unknown flows dropped on host1: ${reason}: ${DROP_REASONS[reason].about}`
    const reported = (text: string) =>
      text
        .split('\n')
        .filter((line) => line.endsWith(words))
        .reduce((sum, line) => sum + Number.parseInt(line, 10), 0)
    const before = await counter()
    const { output } = await startTrace('--drops', host)
    const socket = NamespaceSocket.udp(lab().namespace(from), { to: [to, 9] })
    await whileStopped('host1', async () => {
      for (let count = 0; count < 40_000; count++) socket.writeNow(new Uint8Array(1400))
    })
    await eventually(async () => {
      await ping()
      expect(reported(output.stderr)).toBeGreaterThan(0)
      expect(reported(output.stderr)).toBe((await counter()) - before)
      expect(reported((await traceResult('--last-drops', undefined, host)).stderr)).toBe(await counter())
    }, 30_000)
  })

  test('a drop on the receiver has the steps of the sender, and both values', async () => {
    await lab().fault({ kind: 'vni', host: 'host2' })
    const { stdout } = await inLab('--drops -c 1 icmp', ping)
    expect(stdout).toMatch(
      /host1\n.*1 tun-read.*host2\n.*the frame has 1, this node has \d+\n✗ dropped on host2: vni-unknown/s,
    )
  })

  test("a drop on the IPv6 underlay is kept for --last-drops and for doctor's bundle", async () => {
    await lab().fault({ kind: 'vni', host: 'host2' })
    const words = '-c 1 --reason vni-unknown --peer host1 --outer ip6 src host pod1.1'
    const live = await inLab(`--for 2m ${words}`, inPod('ping -c 3 -W 1 fd00:10:244:2::2'))
    for (const { stdout } of [live, await inLab(`--last-drops ${words}`)])
      expect(stdout).toMatch(/126 bytes from \[fd00:192:168:56::11\].*dropped on host2: vni-unknown/s)
    const archive = `${temporaryDirectory()}/bundle.tar.gz`
    await lab().exec('host2', flannelette('doctor', '--bundle', archive), { timeoutMs: 120_000 })
    expect(await outputOn(lab(), 'host2', 'tar', '-xOzf', archive, 'bundle/last-drops.txt')).toMatch(
      /vni=1 .*source=fd00:10:244:1::2 .*"fd00:192:168:56::11".*vni-unknown/,
    )
  })

  test('ends with 4 when its daemon ends', async () => {
    const result = await traceResult(
      'icmp',
      () => lab().fault({ kind: 'crash', host: 'host2' }),
      lab().namespace('host2'),
    )
    expect(result).toMatchObject({
      exitCode: 4,
      stderr: expect.stringContaining('the daemon of host2 ended the trace'),
    })
  })
})
