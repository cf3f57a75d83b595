// The container of each host pings those of all other hosts without a pause.
import { expect } from 'vitest'
import { type NetworkHost, UNTIL } from './network-host.ts'

const INTERVAL_SECONDS = 0.05
const fileOf = (server: NetworkHost): string => `/var/tmp/pings-to-${server.name}`

interface Stream {
  readonly client: NetworkHost
  readonly server: NetworkHost
  /** The sequence number of the first ping that no count has had. */
  next: number
}

export interface PingCount {
  readonly client: NetworkHost
  readonly server: NetworkHost
  readonly sent: number
  readonly lost: number
}

export class PingStreams {
  #streams: readonly Stream[]

  private constructor(streams: readonly Stream[]) {
    this.#streams = streams
  }

  /**
   * A stream ends when its client's host shuts down. The ping of BusyBox would lose replies by itself on a busy machine: its small
   * buffer also gets the packets of all other streams.
   */
  static async start(hosts: readonly NetworkHost[]): Promise<PingStreams> {
    const streams = hosts.flatMap((client) =>
      hosts.filter((server) => server !== client).map((server) => ({ client, server, next: 1 })),
    )
    for (const { client, server } of streams) {
      await client.run(`systemd-run --quiet -p StandardOutput=file:${fileOf(server)} \\
        nsenter --target $(pgrep --oldest --exact httpd) --net ping -n -i ${INTERVAL_SECONDS} ${server.webAddress}`)
    }
    return new PingStreams(streams)
  }

  /** Leaves the streams from and to a host out of further counts. */
  forget(host: NetworkHost): void {
    this.#streams = this.#streams.filter(({ client, server }) => client !== host && server !== host)
  }

  /** Counts the pings since the last count. It waits for a further reply in each stream, so that a loss at the end counts too. */
  count(): Promise<PingCount[]> {
    return Promise.all(
      this.#streams.map(async (stream) => {
        const { client, server, next } = stream
        const before = (await repliesOf(stream)).length
        const until = { ...UNTIL, message: `replies from ${server.name} to ${client.name}` }
        await expect.poll(async () => (await repliesOf(stream)).length, until).toBeGreaterThan(before)
        const replies = new Set((await repliesOf(stream)).filter((sequence) => sequence >= next))
        stream.next = Math.max(...replies) + 1
        const sent = stream.next - next
        return { client, server, sent, lost: sent - replies.size }
      }),
    )
  }
}

async function repliesOf({ client, server }: Stream): Promise<number[]> {
  const numbers = await client.run(`sed -n 's/.* icmp_seq=\\([0-9]*\\) ttl=.*/\\1/p' ${fileOf(server)}`)
  return numbers.split('\n').filter(Boolean).map(Number)
}
