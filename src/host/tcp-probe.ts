// Probes many flows to a host with TCP connection attempts. All pings between two addresses are one flow, whereas each
// connection has its own source port. The host refuses each with a reset, whose rate Linux does not limit.
import { connect } from 'node:net'
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises'
import { tcp } from '../../dataplane/index.ts'
import { familyOf, type IpFamily } from '../base/ip-family.ts'
import { readKernelCounters } from './kernel-counters.ts'

export interface TcpProbeOptions {
  readonly count: number
  /** Source address; default: the kernel chooses it. */
  readonly source?: string | undefined
}

/** The discard service (RFC 863), which is closed on nearly all hosts. No data is sent. */
export const DISCARD_PORT = tcp.PROBE_PORT
/** The kernel repeats a SYN after one second, which would hide its loss. */
const WAIT_MS = 900
/** Keeps the probes in order although they take different queues. */
const INTERVAL_MS = 1

/**
 * Resolves with whether each attempt got a response, in the order of sending. Resolves with `null` if errors came instead:
 * hosts limit the rate of ICMP errors, so a missing one is no lost packet.
 */
export async function probeTcp(address: string, { count, source }: TcpProbeOptions): Promise<boolean[] | null> {
  const errorsBefore = receivedUnreachables(familyOf(address))
  const attempts: Promise<Attempt>[] = []
  while (attempts.length < count) {
    attempts.push(attemptConnection(address, source))
    await pause(INTERVAL_MS)
  }
  const results = await Promise.all(attempts)
  if (results.includes('error')) return null
  // A socket reports a firewall's "port unreachable" as it reports a reset. Only the kernel's counter tells them apart.
  const errors = receivedUnreachables(familyOf(address)) - errorsBefore
  const responses = results.map((result) => result === 'response')
  if (errors > 0 && errors >= responses.filter(Boolean).length) return null
  return responses
}

type Attempt = 'response' | 'timeout' | 'error'

async function attemptConnection(host: string, source: string | undefined): Promise<Attempt> {
  const socket = connect({ host, port: DISCARD_PORT, ...(source !== undefined && { localAddress: source }) })
  const result = await new Promise<Attempt>((resolve) => {
    socket.on('connect', () => resolve('response'))
    socket.on('error', ({ code }: NodeJS.ErrnoException) => resolve(code === 'ECONNREFUSED' ? 'response' : 'error'))
    socket.setTimeout(WAIT_MS, async () => {
      // After a stall of this process, timers run before the responses that have arrived meanwhile are read.
      await nextTurn()
      resolve('timeout')
    })
  })
  socket.destroy()
  return result
}

/** Returns how many "destination unreachable" messages this host has received; 0 if the counter cannot be read. */
function receivedUnreachables(family: IpFamily): number {
  return readKernelCounters().get(family === 'ipv4' ? 'IcmpInDestUnreachs' : 'Icmp6InDestUnreachs') ?? 0
}
