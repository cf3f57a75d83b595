// `trace --connections` on the client's node, through the rules of the real kube-proxy. The clients say what has failed.

import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { expect, onTestFinished, test } from 'vitest'
import { stepsOf } from '../../src/base/remedy.ts'
import { withRemedies } from '../../src/base/remedy-json.ts'
import { inNamespace } from '../../src/host/command.ts'
import { Lab } from '../../src/learn/lab/lab.ts'
import type { connectionData } from '../../src/tools/connections/connection-text.ts'
import { isProblem } from '../../src/tools/connections/verdict.ts'
import { runSteps } from '../support/commands/remedy-steps.ts'
import {
  clusterIps,
  createService,
  deleteService,
  moveService,
  startKubeProxy,
  type TestService,
} from '../support/kubernetes/kube-proxy.ts'
import { realServerUnderTest, TOOLS } from '../support/kubernetes/real-server.ts'
import { downAtEnd, eventually, NO_KEEPALIVES, outputOn } from '../support/lab/lab-under-test.ts'
import { ROOT } from '../support/rules/source-tree.ts'
import { startTrace } from '../support/trace/running-trace.ts'

type Line = ReturnType<typeof connectionData> & { readonly why: readonly string[] | null }
type Protocol = 'tcp' | 'dns'

const server = realServerUnderTest()

const PROTOCOLS = ['tcp', 'dns'] as const
const FAMILIES = ['ipv4', 'ipv6'] as const
const PATIENCE_MS = 120_000
const SERVICES = {
  remote: { number: 21, endpoints: ['pod2.1', 'pod2.2'] },
  neighbour: { number: 22, endpoints: ['pod1.2'] },
  hairpin: { number: 23, endpoints: ['pod1.1'] },
  mixed: { number: 24, endpoints: ['pod2.1', 'gone:pod2.1'] },
  empty: { number: 25, endpoints: [] },
  moving: { number: 26, endpoints: ['pod2.2'] },
  idle: { number: 27, endpoints: ['pod2.1'] },
} satisfies Record<string, TestService>

const addressOf = (name: keyof typeof SERVICES, family: 'ipv4' | 'ipv6' = 'ipv4') =>
  clusterIps(SERVICES[name].number)[family]

/** Starts service-peer.mjs. `ask` resolves with its next line. */
function startPeer(lab: Lab, member: string, words: readonly string[], timeoutMs = 30_000) {
  const argv = [process.execPath, `${ROOT}/test/support/trace/service-peer.mjs`, ...words]
  const [program, ...args] = inNamespace(lab.namespace(member), argv)
  const child = spawn(program!, args, { env: { ...process.env, TIMEOUT_MS: `${timeoutMs}` } })
  onTestFinished(() => void child.kill('SIGKILL'))
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
  return {
    async ask(): Promise<string> {
      child.stdin.write('\n')
      return (await lines.next()).value
    },
    end: () => child.stdin.end(),
  }
}

function startClient(lab: Lab, protocol: Protocol, address: string, timeoutMs?: number) {
  return startPeer(lab, 'pod1.1', protocol === 'tcp' ? ['tcp', address, '80'] : ['dns', address], timeoutMs)
}

async function askOnce(client: ReturnType<typeof startPeer>): Promise<string> {
  const result = await client.ask()
  client.end()
  return result
}

/** Traces host1 while `act` runs. Returns the last line of each connection, once `isComplete` accepts the lines so far. */
async function traced(lab: Lab, act: () => Promise<unknown>, isComplete: (lines: Line[]) => boolean): Promise<Line[]> {
  const { child, output, ended } = await startTrace('--connections -o json', lab.namespace('host1'))
  const linesSoFar = () => {
    const lines = output.stdout
      .split('\n')
      .slice(0, -1)
      .map((line): Line => JSON.parse(line))
    return [...new Map(lines.map((line) => [line.id, line])).values()]
  }
  await act()
  await eventually(async () => expect(isComplete(linesSoFar()), output.stdout).toBe(true), PATIENCE_MS)
  child.kill('SIGINT')
  await ended
  return linesSoFar()
}

/** Returns the line of a failure for each protocol. */
async function failuresFor(lab: Lab, protocols: readonly Protocol[], act: () => Promise<unknown>) {
  const failureOf = (lines: Line[], wanted: Protocol) =>
    lines.find(({ protocol, why, outcome }) => protocol === wanted && why !== null && outcome !== 'slowed-by-loss')
  const lines = await traced(lab, act, (soFar) => protocols.every((protocol) => failureOf(soFar, protocol)))
  return protocols.map((protocol) => withRemedies(failureOf(lines, protocol)!))
}
async function adviceFor(...scene: Parameters<typeof failuresFor>): Promise<string[]> {
  return (await failuresFor(...scene)).map(({ why }) => why!.join('\n'))
}

function expectBothFail(lab: Lab, address: string): Promise<unknown> {
  const expectFailure = async (protocol: Protocol) =>
    expect(await askOnce(startClient(lab, protocol, address, 3000)), protocol).toBe('failed')
  return Promise.all(PROTOCOLS.map(expectFailure))
}

async function checkHealthy(lab: Lab): Promise<void> {
  const addresses = FAMILIES.flatMap((family) =>
    (['remote', 'neighbour', 'hairpin'] as const).map((name) => addressOf(name, family)),
  )
  const nodePort = (from: string, number: number) =>
    startPeer(lab, from, ['tcp', lab.endpoint('host1').address, `${30_000 + number}`])
  const act = async () => {
    for (const address of addresses) {
      for (const protocol of PROTOCOLS) expect(await askOnce(startClient(lab, protocol, address)), address).toBe('ok')
    }
    for (const from of ['pod1.1', 'pod2.1', 'host2']) {
      for (const name of ['remote', 'neighbour'] as const)
        expect(await askOnce(nodePort(from, SERVICES[name].number)), `${from} to ${name}`).toBe('ok')
    }
    await lab.ping('pod1.2', 'pod2.1')
  }
  const lines = await traced(lab, act, (soFar) =>
    soFar.some(({ client }) => client.address === lab.endpoint('pod1.2').address),
  )
  expect(lines.filter((line) => isProblem(line) || line.why !== null)).toEqual([])
  for (const address of addresses) {
    const found = lines.filter((line) => line.server.address === address)
    expect(found, address).toMatchObject(
      PROTOCOLS.map((protocol) => ({
        protocol,
        outcome: expect.stringMatching(/^(ok|idle|waited)$/),
        endpoint: { address: expect.any(String) },
      })),
    )
  }
}

async function checkDeadEndpoint(lab: Lab): Promise<void> {
  const failTwice = async (protocol: Protocol) => {
    const results: string[] = []
    const failures = () => results.filter((result) => result === 'failed').length
    while ((failures() < 2 || !results.includes('ok')) && results.length < 40)
      results.push(await askOnce(startClient(lab, protocol, addressOf('mixed'), 4000)))
  }
  for (const { why } of await failuresFor(lab, PROTOCOLS, () => Promise.all(PROTOCOLS.map(failTwice))))
    expect(stepsOf(why![0])[0]).toMatchObject({ command: 'flannelette trace --connections', host: 'host2' })
}

/** kube-proxy leaves the entries of TCP. It deletes those of UDP, so the test puts that one back, as a lost race does. */
async function checkStaleEntries(lab: Lab): Promise<void> {
  const service = addressOf('moving')
  const client = lab.endpoint('pod1.1').address
  const old = lab.endpoint('pod2.2').address
  const clients = [startClient(lab, 'tcp', service, 5000), startPeer(lab, 'pod1.1', ['dns', service, '5353'], 5000)]
  const askBoth = () => Promise.all(clients.map(({ ask }) => ask()))
  expect(await askBoth()).toEqual(['ok', 'ok'])
  await moveService(server(), lab, 'moving', ['pod2.1'])
  const entry = ['-p', 'udp', '-s', client, '-d', service, '--sport', '5353', '--dport', '53']
  await eventually(async () => expect(await outputOn(lab, 'host1', 'conntrack', '-L', ...entry)).toBe(''), PATIENCE_MS)
  await outputOn(lab, 'host1', 'conntrack', '-I', ...entry, '--dst-nat', old, '--timeout', '600')
  await outputOn(lab, 'pod2.2', 'ip', 'link', 'set', 'eth0', 'down')

  const failures = await failuresFor(lab, PROTOCOLS, async () => expect(await askBoth()).toEqual(['failed', 'failed']))
  for (const { why, protocol } of failures) {
    // An open TCP connection may outlive its endpoint in good health, and host1 cannot see that the pod is down.
    const label = protocol === 'tcp' ? 'Possible cause' : 'Cause'
    expect(why![0]).toMatch(`${label} on host1: a stale conntrack entry still sends ${service}`)
    await runSteps(why![1]!, (line) => outputOn(lab, 'host1', 'sh', '-c', line))
  }
  expect(await clients[1]!.ask()).toBe('ok')
  for (const { end } of clients) end()
}

/** The connection meets another endpoint when conntrack takes it up again. */
async function checkLostEntry(lab: Lab): Promise<void> {
  const service = addressOf('idle')
  const client = startClient(lab, 'tcp', service, 5000)
  expect(await client.ask()).toBe('ok')
  await moveService(server(), lab, 'idle', ['pod1.2'])
  const rulesLeadTo = async () => {
    await askOnce(startClient(lab, 'dns', service, 1000))
    return outputOn(lab, 'host1', 'conntrack', '-L', '-p', 'udp', '-d', service)
  }
  await eventually(async () => expect(await rulesLeadTo()).toContain(lab.endpoint('pod1.2').address), PATIENCE_MS)
  await outputOn(lab, 'host1', 'conntrack', '-D', '-p', 'tcp', '-d', service)
  const [advice] = await adviceFor(lab, ['tcp'], async () => expect(await askOnce(client)).toBe('failed'))
  expect(advice).toMatch('Cause on host1: conntrack has lost the entry')
}

test.for(['iptables', 'nftables'])(
  "the client's node names the cause behind a Service of kube-proxy in %s mode",
  { timeout: 900_000 },
  async (mode, context) => {
    context.skip(!existsSync(`${TOOLS}/kube-proxy`), `kube-proxy is not in ${TOOLS}`)
    context.skip(!existsSync('/proc/sys/net/bridge'), 'the module br_netfilter is not loaded')
    downAtEnd('traced')
    const options = { name: 'traced', hosts: 2, pods: 2, family: 'dual', nftables: mode === 'nftables' } as const
    const lab = await Lab.up({ ...options, daemonArguments: ['--ip-masq', NO_KEEPALIVES] })
    for (const [name, service] of Object.entries(SERVICES)) {
      await deleteService(server(), name)
      await createService(server(), lab, name, { ...service, hasDns: true })
    }
    const log = await startKubeProxy(server(), lab, 'host1', mode)
    await Promise.all(lab.pods.map(({ name }) => startPeer(lab, name, ['serve']).ask()))
    const onNode = (...argv: string[]) => outputOn(lab, 'host1', ...argv)
    const filterBridges = (value: number) =>
      onNode('sysctl', ...['ip', 'ip6'].map((ip) => `net.bridge.bridge-nf-call-${ip}tables=${value}`))
    await filterBridges(1)
    await onNode('bridge', 'link', 'set', 'dev', 'pod1.1', 'hairpin', 'on')
    for (const family of FAMILIES) {
      // A node has a route to the addresses of Services, usually its default route.
      const range = family === 'ipv4' ? '10.96.0.0/16' : 'fd00:10:96::/112'
      await onNode('ip', 'route', 'add', range, 'via', lab.endpoint('host2', family).address)
      await lab.pingAll({ family })
      const connect = () => askOnce(startClient(lab, 'tcp', addressOf('remote', family), 3000))
      await eventually(async () => expect(await connect(), log()).toBe('ok'), PATIENCE_MS)
    }

    await checkHealthy(lab)
    await checkDeadEndpoint(lab)
    for (const advice of await adviceFor(lab, PROTOCOLS, () => expectBothFail(lab, addressOf('empty'))))
      expect(advice).toMatch(/^Cause on this node: .*uses this protocol and has ready endpoints/s)
    await filterBridges(0)
    for (const advice of await adviceFor(lab, PROTOCOLS, () => expectBothFail(lab, addressOf('neighbour'))))
      expect(advice).toContain('Cause on this node: br_netfilter does not run')
    await filterBridges(1)
    await checkLostEntry(lab)
    await checkStaleEntries(lab)
  },
)
