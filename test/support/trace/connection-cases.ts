// Downloads by curl with one random fault each. A case has its own port and rule, so that many share a lab and a trace.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { onTestFinished } from 'vitest'
import { withPort } from '../../../src/base/text.ts'
import { inNamespace } from '../../../src/host/command.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { outputOn } from '../lab/lab-under-test.ts'
import { ROOT } from '../rules/source-tree.ts'
import { seededRandom } from '../wire/seeded-random.ts'

const FAULTS = [
  'none',
  'none',
  'drop-request',
  'drop-reply',
  'reject',
  'loss',
  'loss',
  'mtu',
  'closed',
  'slow-reader',
  'reset',
] as const
export const SERVERS = ['pod2.1', 'pod2.2']
const SERVICES = { ipv4: '10.96.0.10', ipv6: 'fd00:96::10' }

export type ConnectionCase = ReturnType<typeof drawCase>

export interface SenderCounters {
  readonly windowLimitedUs: number
  readonly sentBytes: number
  readonly retransmittedBytes: number
}

export function drawCase(seed: number) {
  const random = seededRandom(Math.imul(seed, 0x9e3779b1))
  const pick = <T>(choices: readonly T[]): T => choices[Math.floor(random() * choices.length)]!
  const fault = pick(FAULTS)
  const server = pick(SERVERS)
  const route = pick(['direct', 'direct', 'direct', 'service', 'masqueraded', 'same-node'] as const)
  const client = route === 'same-node' ? SERVERS.find((pod) => pod !== server)! : 'pod1.1'
  const place = route === 'same-node' ? client : pick(['host1', 'host2'])
  return {
    seed,
    port: 10_000 + (seed % 20_000),
    fault,
    client,
    server,
    route,
    place,
    family: pick(['ipv4', 'ipv6'] as const),
    lossPercent: pick([5, 10]),
  }
}

/** pod2.1 sends single segments, and pod2.2 super-packets. */
export async function installFaults(lab: Lab, cases: readonly ConnectionCase[]): Promise<void> {
  await outputOn(lab, 'pod2.1', 'ip', 'link', 'set', 'eth0', 'gso_max_segs', '1')
  const chain = (name: string, hook: string, rules: string[]) =>
    `chain ${name} { type ${hook};\n${rules.join('\n')}\n}\n`
  for (const member of ['host1', 'host2', 'pod1.1', ...SERVERS]) {
    const isHost = member.startsWith('host')
    const rules = cases.filter((one) => placeOf(one) === member).map(ruleOf)
    const translated = member === 'host1' ? cases.filter(usesService) : []
    const services = translated.map(
      ({ port, server, family }) =>
        `tcp dport ${port} dnat ${family === 'ipv4' ? 'ip' : 'ip6'} to ${lab.endpoint(server, family).address}`,
    )
    const masquerades = translated
      .filter(({ route }) => route === 'masqueraded')
      .map(({ port }) => `tcp dport ${port} masquerade fully-random`)
    const chains = [
      chain('faults', `filter hook ${isHost ? 'forward' : 'input'} priority -5`, rules),
      chain('services', 'nat hook prerouting priority -110', services),
      chain('sources', 'nat hook postrouting priority 90', masquerades),
    ]
    await outputOn(lab, member, 'nft', `table inet cases {\n${chains.join('')}}`)
    // The download must not fit into the buffer of a client that does not read.
    if (!isHost)
      await outputOn(lab, member, 'sysctl', 'net.ipv4.tcp_rmem=4096 131072 131072', 'net.ipv4.tcp_no_metrics_save=1')
  }
}

function usesService({ route }: ConnectionCase): boolean {
  return route === 'service' || route === 'masqueraded'
}

/** Between pods of one node, the receiver of the packets has the rule. */
function placeOf({ route, fault, server, place }: ConnectionCase): string {
  return route === 'same-node' && (fault === 'drop-request' || fault === 'reject') ? server : place
}

function ruleOf({ fault, port, lossPercent }: ConnectionCase): string {
  const rules: Partial<Record<ConnectionCase['fault'], string>> = {
    'drop-request': `tcp dport ${port} drop`,
    'drop-reply': `tcp sport ${port} drop`,
    reject: `tcp dport ${port} reject with icmpx admin-prohibited`,
    loss: `tcp sport ${port} meta length > 200 numgen inc mod ${100 / lossPercent} 3 drop`,
    mtu: `tcp sport ${port} meta length > 1300 drop`,
  }
  return rules[fault] ?? ''
}

/** Resolves with a function that ends the server, and returns its counters by port. */
export async function startDownloadServer(lab: Lab, pod: string, ports: readonly number[]) {
  const [program, ...args] = inNamespace(lab.namespace(pod), [
    'python3',
    `${ROOT}/test/support/trace/download-server.py`,
    ...ports.map(String),
  ])
  const child = spawn(program!, args)
  onTestFinished(() => void child.kill('SIGKILL'))
  await once(child.stderr, 'data')
  return async (): Promise<Record<number, SenderCounters>> => {
    child.stdin.end()
    return JSON.parse(await text(child.stdout))
  }
}

/** Resolves with the exit code of curl. */
export async function download(lab: Lab, one: ConnectionCase): Promise<number> {
  const { fault, port, client, server, family } = one
  const address = usesService(one) ? SERVICES[family] : lab.endpoint(server, family).address
  const seconds = ['drop-request', 'drop-reply', 'mtu'].includes(fault) ? 4 : 50
  const reader = fault === 'slow-reader' ? '{ head -c 1; sleep 2; cat; }' : 'cat'
  const script = `curl -sg --noproxy '*' -m ${seconds} 'http://${withPort(address, port)}/${fault}' | ${reader} >/dev/null`
  return (await lab.exec(client, ['bash', '-o', 'pipefail', '-c', script])).exitCode
}
