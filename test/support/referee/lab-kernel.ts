// The kernel state of a lab around a change by hand: holds back the daemons' repairs, tells whether the state has
// changed, and restores it.
import { readFileSync } from 'node:fs'
import { onTestFinished } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { identify, signal } from '../../../src/host/process.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { processesIn } from './probe.ts'

const LIMIT = { timeoutMs: 120_000 }

/** What a member has when it is healthy, as `ip` and `bridge` print it and accept it again. */
export interface MemberTables {
  readonly devices: readonly { readonly name: string; readonly mtuBytes: number; readonly mac: string | null }[]
  readonly routes: readonly string[]
  /** The permanent entries. */
  readonly neighbours: readonly string[]
  /** The entries that lead to another host. */
  readonly fdb: readonly string[]
}

/** Runs shell commands in a member. */
export function shellIn(lab: Lab, member: string, script: string): Promise<string> {
  return run(['sh', '-ec', script], { ...LIMIT, namespace: lab.namespace(member) })
}

/** Returns a shell command that runs these commands of `ip` or `bridge` in one process. */
function batch(program: string, commands: readonly string[]): string {
  return `${program} -batch - <<END\n${commands.join('\n')}\nEND`
}

/** Returns the tables of the hosts, the pods and the switch, by their names. */
export async function readTables(lab: Lab): Promise<Map<string, MemberTables>> {
  const members = [...lab.hosts, ...lab.pods, lab.member('switch')]
  return new Map(await Promise.all(members.map(async ({ name }) => [name, await readMember(lab, name)] as const)))
}

async function readMember(lab: Lab, member: string): Promise<MemberTables> {
  const script = 'ip -o link; echo @; ip route; echo @; ip neighbour show nud permanent; echo @; bridge fdb'
  const parts = (await shellIn(lab, member, script)).split('@\n')
  const [links = [], routes = [], neighbours = [], fdb = []] = parts.map((part) => part.match(/\S.*\S/g) ?? [])
  const devices = links.map((line) => ({
    name: /^\d+: ([^:@]+)/.exec(line)![1]!,
    mtuBytes: Number(/ mtu (\d+)/.exec(line)![1]),
    mac: /link\/ether (\S+)/.exec(line)?.[1] ?? null,
  }))
  return {
    devices: devices.filter(({ name }) => name !== 'lo'),
    routes,
    neighbours: neighbours.map((line) => line.replace(/ PERMANENT.*/, '')),
    fdb: fdb.filter((line) => line.includes(' dst ')),
  }
}

/**
 * Returns all that a daemon may change in the hosts, and the states of links, which the kernel updates up to a second
 * late. Asking for a single link makes a recent kernel update it at once.
 */
export function hostState(lab: Lab): Promise<string> {
  const commands = lab.hosts.flatMap(({ name, namespace, dataplane }) => {
    const ports = lab.pods.filter(({ host }) => host === name).map((pod) => pod.name)
    const links = ['eth0', ...ports, 'cni0'].map((device) => `link show dev ${device}`)
    const tables = ['link show', 'route show table all', 'rule show', 'neighbour show nud permanent']
    const fdb = dataplane === 'kernel' ? [`bridge -n ${namespace} fdb show state permanent`] : []
    return [batch(`ip -n ${namespace} -4`, [...links, ...tables]), ...fdb]
  })
  return run(['sh', '-ec', commands.join('\n')], LIMIT)
}

/**
 * Stops the `ip monitor` of each daemon until the end of the test. The daemon forwards and answers as before, but learns
 * of a change only by its periodic checks.
 */
export function holdBackRepairs(lab: Lab): void {
  const pids = processesIn(lab.hosts.map(({ namespace }) => namespace))
  for (const child of pids.flatMap((pid) => identify(pid) ?? [])) {
    if (!commandLineOf(child.pid).includes('\0monitor\0')) continue
    signal(child, 'SIGSTOP')
    onTestFinished(() => void signal(child, 'SIGCONT'))
  }
}

/** Makes the kernels keep their ARP entries for an hour, so that none is checked or dropped between a question and its ping. */
export async function holdArpEntries(lab: Lab): Promise<void> {
  const hold = (device: string) =>
    `ntable change name arp_cache dev ${device} base_reachable 3600000 delay_probe 3600000`
  for (const { name } of lab.hosts) await shellIn(lab, name, batch('ip', [hold('eth0'), hold('cni0')]))
  for (const { name } of lab.pods) await shellIn(lab, name, batch('ip', [hold('eth0')]))
}

function commandLineOf(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8')
  } catch {
    return '' // the process has ended
  }
}

/** Runs `undo` in a member, and gives it its tables again. */
export async function restore(lab: Lab, member: string, undo: string, tables: MemberTables): Promise<void> {
  // A route through a gateway needs the route to the gateway.
  const routes = tables.routes.toSorted((a, b) => Number(a.includes(' via ')) - Number(b.includes(' via ')))
  const entries = [
    ...routes.map((route) => `route replace ${route}`),
    ...tables.neighbours.map((neighbour) => `neighbour replace ${neighbour} nud permanent`),
  ]
  const fdb = tables.fdb.map((entry) => `fdb replace ${entry}`)
  const script = [undo, batch('ip', entries), ...(fdb.length > 0 ? [batch('bridge', fdb)] : [])]
  await shellIn(lab, member, script.join('\n'))
}

/**
 * Makes all members forget learned neighbours and path MTUs, and waits until the two pods answer each other. The ARP
 * entries of their path are then fresh. Both pods send, because either end of WireGuard may have lost its session.
 */
export async function reconnect(lab: Lab): Promise<void> {
  const forget = [...lab.hosts, ...lab.pods].map(({ namespace }) =>
    batch(`ip -n ${namespace} -4`, ['neighbour flush all', 'route flush cache']),
  )
  const pings = lab.pods.map((pod) => {
    const ping = `ping -nq -c1 -i0.05 -w60 ${lab.pods.find((other) => other !== pod)!.address}`
    // An ICMP error ends ping before its deadline.
    return `for try in $(seq 1000); do ip netns exec ${pod.namespace} ${ping} && exit; sleep 0.05; done; exit 1`
  })
  await run(['sh', '-ec', [...forget, `(${pings[0]}) & (${pings[1]}); wait $!`].join('\n')], LIMIT)
}
