// Asks nf_tables itself which rule drops the packets of a tunnel (`nft monitor trace`), for verdicts that no listing
// decides. A temporary table marks these packets for tracing. The kernel removes it when the nft process that owns it ends
// (`flags owner`, Linux 5.12), and that process ends with its input, so not even a killed caller leaves the table.
import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { familyOf } from '../../../base/ip-family.ts'
import { endingWithParent } from '../../../host/command.ts'
import { NETFILTER_NAMES } from '../../../host/firewall/rules.ts'
import type { TunnelTransport } from '../../../host/tunnel-transport.ts'

/** `trace id 5c1e inet filter input rule udp dport 8472 drop (verdict drop)`, `trace id 5c1e ip filter INPUT policy drop` */
const DROPPED = /^trace id \w+ (\S+ \S+ \S+) (?:(?:unknown )?rule (.*) \(verdict drop\)|(policy drop))/
const IPIP = / ip protocol (4|ipencap|ipv4) /

/**
 * Traces the packets of a tunnel from and to a peer while `probe` runs. Resolves with the first rule that dropped one, in the
 * form of describeRule; `null` if none did, or if this host cannot trace. Legacy iptables is not traced.
 */
export async function traceDrop(
  peer: string,
  transport: TunnelTransport,
  probe: () => Promise<unknown>,
): Promise<string | null> {
  const header = NETFILTER_NAMES[familyOf(peer)]
  const table = `${header} flannelette-trace-${process.pid}`
  const match = transport.nft
  const chain = (hook: string, field: string) =>
    `chain ${hook} { type filter hook ${hook} priority -1000; ${header} ${field} ${peer} ${match} limit rate 20/second meta nftrace set 1; }`
  const [program, ...args] = endingWithParent(['nft', 'monitor', 'trace'])
  const monitor = spawn(program, args, { stdio: ['ignore', 'pipe', 'ignore'] })
  // An interactive nft writes a history file into HOME.
  const owner = spawn('nft', ['--interactive'], {
    stdio: ['pipe', 'ignore', 'ignore'],
    env: { ...process.env, HOME: '/dev/null' },
  })
  const ended = [monitor, owner].map(
    (child) => new Promise((resolve) => child.on('close', resolve).on('error', resolve)),
  )
  owner.stdin
    .on('error', () => {})
    .write(`table ${table} { flags owner; ${chain('prerouting', 'saddr')}; ${chain('output', 'daddr')}; }\n`)
  const isOfTunnel = (line: string) =>
    transport.packet.protocol === 'ipip' ? IPIP.test(line) : line.includes(`${match} `)
  // Other programs may trace other packets at the same time.
  const ours = new Set<string | undefined>()
  let found: string | null = null
  createInterface({ input: monitor.stdout }).on('line', (line) => {
    const id = line.split(' ')[2]
    if (line.includes(`addr ${peer} `) && isOfTunnel(line)) ours.add(id)
    const [, place, rule, policy] = DROPPED.exec(line) ?? []
    if (place !== undefined && ours.has(id)) found ??= `nft ${place} (${rule ?? policy})`
  })
  try {
    await probe()
    return found
  } finally {
    for (const child of [monitor, owner]) child.kill('SIGKILL')
    await Promise.all(ended)
  }
}
