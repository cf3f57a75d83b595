// Probes many flows to a host with TCP connection attempts. All pings between two addresses are one flow, whereas each
// connection has its own source port. The host refuses each with a reset, whose rate Linux does not limit.
import { connect } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { tcp } from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'
import { countersSince, readKernelCounters } from './kernel-counters.ts'

export interface TcpProbeOptions {
  readonly count: number
  /** Source address; default: the kernel chooses it. */
  readonly source?: string | undefined
}

/** The discard service (RFC 863), which is closed on nearly all hosts. No data is sent. */
export const DISCARD_PORT = tcp.PROBE_PORT
/** The kernel repeats a SYN after one second, which would hide its loss. */
const RETRANSMIT_MS = 1000
const WAIT_MS = 900
/** Few round trips take longer. */
const OVERDUE_MS = 250
/** Keeps the probes in order although they take different queues. */
const INTERVAL_MS = 1

/**
 * Resolves with whether each attempt got a response, in the order of sending. Resolves with `null` if errors came instead:
 * hosts limit the rate of ICMP errors, so a missing one is no lost packet.
 */
export async function probeTcp(address: string, { count, source }: TcpProbeOptions): Promise<boolean[] | null> {
  const countersBefore = readKernelCounters()
  const attempts: Promise<Attempt>[] = []
  while (attempts.length < count) {
    attempts.push(attemptConnection(address, source))
    await pause(INTERVAL_MS)
  }
  const results = await Promise.all(attempts)
  if (results.includes('error')) return null
  const increases = countersSince(countersBefore)
  const increaseOf = (name: string): number => increases.get(name) ?? 0
  const hasRetransmitted = increaseOf('TcpExtTCPSynRetrans') > 0
  const responses = results.map((result) => result === 'response' || (result === 'late' && !hasRetransmitted))
  // A socket reports a firewall's "port unreachable" as it reports a reset. Only the kernel's counter tells them apart.
  const errors = increaseOf(familyOf(address) === 'ipv4' ? 'IcmpInDestUnreachs' : 'Icmp6InDestUnreachs')
  if (errors > 0 && errors >= responses.filter(Boolean).length) return null
  return responses
}

/**
 * On a busy host this process may not close a socket before the kernel repeats its SYN. An overdue response that is read after
 * that time is `late`: it may belong to the second SYN.
 */
type Attempt = 'response' | 'late' | 'timeout' | 'error'

async function attemptConnection(host: string, source: string | undefined): Promise<Attempt> {
  const startMs = performance.now()
  const socket = connect({ host, port: DISCARD_PORT, ...(source !== undefined && { localAddress: source }) })
  const outcome = new Promise<Attempt>((resolve) => {
    socket.on('connect', () => resolve('response'))
    socket.on('error', ({ code }: NodeJS.ErrnoException) => resolve(code === 'ECONNREFUSED' ? 'response' : 'error'))
  })
  const [early, final] = await Promise.all([waitFor(outcome, OVERDUE_MS), waitFor(outcome, WAIT_MS)])
  socket.destroy()
  const isLate = early === 'timeout' && final === 'response' && performance.now() - startMs >= RETRANSMIT_MS
  return isLate ? 'late' : final
}

function waitFor(outcome: Promise<Attempt>, limitMs: number): Promise<Attempt> {
  let timer: NodeJS.Timeout
  const timeout = new Promise<Attempt>((resolve) => {
    // After a stall of this process, timers run before the responses that have arrived meanwhile are read.
    timer = setTimeout(() => setImmediate(resolve, 'timeout'), limitMs)
  })
  return Promise.race([outcome, timeout]).finally(() => clearTimeout(timer))
}
