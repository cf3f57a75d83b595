// `why` through the rules of the real kube-proxy, against real connections. `RECORD_KUBE_PROXY=1` records the rules for
// test/src/tools/why/destination-nat.test.ts again.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, writeFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { inNamespace } from '../../src/host/command.ts'
import { Lab } from '../../src/learn/lab/lab.ts'
import type { WhyResult } from '../../src/tools/why/walk.ts'
import { runMain } from '../support/commands/command-line.ts'
import {
  clusterIps,
  createService,
  deleteService,
  startKubeProxy,
  type TestService,
} from '../support/kubernetes/kube-proxy.ts'
import { realServerUnderTest, TOOLS } from '../support/kubernetes/real-server.ts'
import { flannelette } from '../support/lab/daemon-under-test.ts'
import { downAtEnd, eventually, outputOn } from '../support/lab/lab-under-test.ts'
import { ROOT } from '../support/rules/source-tree.ts'

const server = realServerUnderTest()

const SERVICES = {
  remote: { number: 11, endpoints: ['pod2.1'] },
  several: { number: 12, endpoints: ['pod1.2', 'pod2.1', 'pod2.2'] },
  sticky: { number: 13, endpoints: ['pod2.1', 'pod2.2'], spec: { sessionAffinity: 'ClientIP' } },
  empty: { number: 14, endpoints: [] },
  neighbour: { number: 15, endpoints: ['pod1.2'], spec: { externalTrafficPolicy: 'Local' } },
  node: { number: 16, endpoints: ['host1'] },
} satisfies Record<string, TestService>

/** Tells each client between which addresses the server sees the connection. */
const SERVE = `net.createServer((s) => s.on('error', () => {}).end(s.remoteAddress + ' ' + s.localAddress)).listen(8080, () => console.log())`

async function serve(lab: Lab, member: string): Promise<void> {
  const [program, ...words] = inNamespace(lab.namespace(member), [process.execPath, '-e', SERVE])
  const child = spawn(program!, words, { stdio: ['ignore', 'pipe', 'inherit'] })
  const ended = once(child, 'close')
  onTestFinished(async () => {
    child.kill('SIGKILL')
    await ended
  })
  await once(child.stdout, 'data')
}

/** Resolves with `SOURCE DESTINATION` as the server has seen them; empty if no server has answered. */
async function connection(lab: Lab, from: string, address: string, port: number, seconds: number): Promise<string> {
  const { stdout } = await lab.exec(from, ['timeout', `${seconds}`, 'bash', '-c', `cat </dev/tcp/${address}/${port}`])
  return stdout.replaceAll('::ffff:', '')
}

async function why(lab: Lab, ...words: string[]): Promise<WhyResult> {
  const { out, err } = await runMain('why', ...words, '--name', lab.name, '--json')
  expect(err).toBe(`this is about the lab "${lab.name}"\n`)
  return JSON.parse(out)
}

/** The answer is yes, and the server sees the addresses with which `why` lets it reply. */
async function expectReached(lab: Lab, from: string, address: string, port = 80): Promise<WhyResult> {
  const answer = await why(lab, from, address, '--tcp', `${port}`)
  expect(answer, `${from} to ${address}: ${JSON.stringify(answer.obstacle)}`).toMatchObject({ verdict: 'yes' })
  const { source, destination } = answer.legs[1]!.packet
  // Of several endpoints, chance chooses the followed one sooner or later.
  await eventually(
    async () => expect(await connection(lab, from, address, port, 5)).toBe(`${destination} ${source}`),
    60_000,
  )
  return answer
}

async function expectStopped(lab: Lab, from: string, address: string, text: RegExp): Promise<void> {
  const { verdict, obstacle } = await why(lab, from, address, '--tcp', '80')
  expect([verdict, JSON.stringify(obstacle)]).toEqual(['no', expect.stringMatching(text)])
  expect(await connection(lab, from, address, 80, 0.5)).toBe('')
}

async function record(lab: Lab, mode: string): Promise<void> {
  const listings =
    mode === 'iptables'
      ? { v4: ['iptables-save'], v6: ['ip6tables-save'] }
      : { nft: ['nft', '--handle', '--terse', 'list', 'ruleset'], jsonl: ['nft', '--json', 'list', 'ruleset'] }
  for (const [extension, argv] of Object.entries(listings)) {
    const text = (await outputOn(lab, 'host1', ...argv)).replace(/^#.*\n/gm, '')
    writeFileSync(`${ROOT}/test/golden/firewall/kube-proxy.${extension}`, text)
  }
}

test.for(['iptables', 'nftables'])(
  'why follows the Services of kube-proxy in %s mode',
  { timeout: 600_000 },
  async (mode, context) => {
    context.skip(!existsSync(`${TOOLS}/kube-proxy`), `kube-proxy is not in ${TOOLS}`)
    context.skip(!existsSync('/proc/sys/net/bridge'), 'the module br_netfilter is not loaded')
    downAtEnd('services')
    const options = { name: 'services', hosts: 2, pods: 2, family: 'dual', nftables: mode === 'nftables' } as const
    const lab = await Lab.up({ ...options, daemonArguments: ['--ip-masq'] })
    for (const [name, service] of Object.entries(SERVICES)) {
      await deleteService(server(), name)
      await createService(server(), lab, name, service)
    }
    const log = await startKubeProxy(server(), lab, 'host1', mode)
    await Promise.all(['pod1.2', 'pod2.1', 'pod2.2', 'host1'].map((member) => serve(lab, member)))
    const filterBridges = (value: number) =>
      outputOn(lab, 'host1', 'sysctl', ...['ip', 'ip6'].map((ip) => `net.bridge.bridge-nf-call-${ip}tables=${value}`))
    await filterBridges(1)

    for (const family of ['ipv4', 'ipv6'] as const) {
      const service = (name: keyof typeof SERVICES) => clusterIps(SERVICES[name].number)[family]
      const addressOf = (member: string) => lab.endpoint(member, family).address
      // A node has a route to the addresses of Services, usually its default route.
      const range = family === 'ipv4' ? '10.96.0.0/16' : 'fd00:10:96::/112'
      await outputOn(lab, 'host1', 'ip', 'route', 'add', range, 'via', addressOf('host2'))
      await eventually(
        async () => expect(await connection(lab, 'pod1.1', service('remote'), 80, 2), log()).not.toBe(''),
        120_000,
      )

      expect((await expectReached(lab, 'pod1.1', service('remote'))).endpoints).toBeUndefined()
      expect((await expectReached(lab, 'pod1.1', service('several'))).endpoints?.others).toHaveLength(2)
      await expectReached(lab, 'pod1.1', service('node'))
      await expectReached(lab, 'host1', service('remote'))
      await expectReached(lab, 'host1', service('node'))
      await expectReached(lab, 'host2', addressOf('host1'), 30_011)
      await expectReached(lab, 'host2', addressOf('host1'), 30_015)
      await expectReached(lab, 'pod2.2', addressOf('host1'), 30_011)
      await expectStopped(lab, 'pod1.1', service('empty'), /kube-proxy, which implements Services/)

      const { verdict, endpoints } = await why(lab, 'pod1.1', service('sticky'), '--tcp', '80')
      const [, chosen] = (await connection(lab, 'pod1.1', service('sticky'), 80, 20)).split(' ')
      expect([verdict, endpoints?.others.length]).toEqual(['yes', 1])
      expect(JSON.stringify(endpoints)).toContain(chosen)

      expect(JSON.stringify(await why(lab, 'pod1.1', service('remote')))).toContain('with --tcp PORT.')
      const toOtherPort = await why(lab, 'pod1.1', service('remote'), '--tcp', '81')
      expect(JSON.stringify(toOtherPort)).toContain('with --tcp PORT and another port')

      const hairpin = (state: string) =>
        outputOn(
          lab,
          'host1',
          'sh',
          '-c',
          `for port in pod1.1 pod1.2; do bridge link set dev $port hairpin ${state}; done`,
        )
      await hairpin('off')
      await expectStopped(lab, 'pod1.2', service('neighbour'), /hairpin/)
      await hairpin('on')
      await expectReached(lab, 'pod1.2', service('neighbour'))
      await filterBridges(0)
      await expectStopped(lab, 'pod1.1', service('neighbour'), /br_netfilter/)
      await filterBridges(1)

      const onNode = async (from: string) => {
        const { stdout, stderr } = await lab.exec(
          'host1',
          flannelette('why', addressOf(from), service('several'), '--tcp', '80'),
        )
        return (stdout + stderr).replace(/\s+/g, ' ')
      }
      expect(await onNode('pod1.1')).toMatch(
        /Not here: .*no obstacle on this node: \S+, \S+, \S+.*:80 becomes .*restores the source/,
      )
      expect(await onNode('pod2.1')).toContain('on the node that has one of the two addresses')
    }
    if (process.env.RECORD_KUBE_PROXY) await record(lab, mode)

    await outputOn(
      lab,
      'host2',
      'nft',
      'table inet t { chain c { type filter hook forward priority 0; tcp dport 8080 drop; }; }',
    )
    await expectStopped(lab, 'pod1.1', clusterIps(SERVICES.remote.number).ipv4, /host2.*dport 8080 drop/)
  },
)
