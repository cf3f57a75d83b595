// One tcpdump for each namespace of a lab, on all its devices, and the packets that they saw. tcpdump decodes the packets:
// no code of the product does.
import { spawn } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { createInterface } from 'node:readline'
import { onTestFinished } from 'vitest'
import { NamespaceSocket } from '../host/namespace-socket.ts'
import { ip } from '../host/own-namespace.ts'

/** The IP length of a probe. Its length marks it, also inside WireGuard: no other packet of an idle lab comes near. */
export const PROBE_BYTES = 1008
/** Probes and their first fragments. In a tunnel, those are still longer than any ICMP error. */
const FILTER = 'greater 670 or ip[6:2] & 0x3fff == 0x2000'
const TCPDUMP = ['tcpdump', '-i', 'any', '-n', '-l', '-tt', '--nano', '--immediate-mode', '-s', '160', FILTER]
const LOOPBACK_INDEX = 1
/** For experiments (RFC 3692). */
const BARRIER_PROTOCOL = 253

export type Leg = 'request' | 'reply'

export interface Sighting {
  /** A pod, a host or the switch. */
  readonly member: string
  readonly device: string
  readonly leg: Leg
  /** As tcpdump printed it, from the direction on. */
  readonly text: string
}

interface CapturedPacket extends Omit<Sighting, 'leg'> {
  readonly timeNs: bigint
  text: string
}

interface Barrier {
  readonly timeNs: bigint
  /** What the same tcpdump printed earlier. A later packet may still lack its second line. */
  readonly packets: readonly CapturedPacket[]
}

/** Runs until the end of the test. */
export class Captures {
  readonly #loopbacks = new Map<string, NamespaceSocket>()
  /** Emits the name of a member when its tcpdump has printed a barrier, with a `Barrier`. */
  readonly #barriers = new EventEmitter()
  #packets: CapturedPacket[] = []

  /** `namespaces`: by the name of the member. */
  static async start(namespaces: ReadonlyMap<string, string>): Promise<Captures> {
    const captures = new Captures()
    await Promise.all([...namespaces].map(([member, namespace]) => captures.#capture(member, namespace)))
    return captures
  }

  /** Forgets the packets so far. */
  async clear(): Promise<void> {
    await this.#catchUp()
    this.#packets = []
  }

  /** Returns all packets that the kernel has captured up to this call, in the order of time. */
  async sightings(): Promise<Sighting[]> {
    const barriers = await this.#catchUp()
    // All captures end at the same moment: otherwise one could show the arrival of a packet that no other has seen leave.
    const isBeforeAll = (packet: CapturedPacket) => barriers.every(({ timeNs }) => packet.timeNs < timeNs)
    const packets = barriers.flatMap((barrier) => barrier.packets).filter(isBeforeAll)
    return withLegs(packets.toSorted((a, b) => Number(a.timeNs - b.timeNs)))
  }

  /** A tcpdump that prints a new frame on its loopback has printed all earlier frames. */
  #catchUp(): Promise<Barrier[]> {
    const waits = [...this.#loopbacks].map(async ([member, loopback]) => {
      const printed = once(this.#barriers, member)
      await loopback.write(barrierFrame())
      const [barrier] = await printed
      return barrier as Barrier
    })
    return Promise.all(waits)
  }

  async #capture(member: string, namespace: string): Promise<void> {
    ip('-n', namespace, 'link', 'set', 'lo', 'up')
    this.#loopbacks.set(member, NamespaceSocket.device(namespace, LOOPBACK_INDEX))
    const tcpdump = spawn('ip', ['netns', 'exec', namespace, ...TCPDUMP])
    const ended = once(tcpdump, 'close')
    onTestFinished(async () => {
      tcpdump.kill()
      await ended
    })
    createInterface({ input: tcpdump.stdout }).on('line', (line) => this.#onLine(member, line))
    let output = ''
    for await (const text of tcpdump.stderr.iterator({ destroyOnReturn: false })) {
      output += text
      if (output.includes('listening on')) break
    }
    tcpdump.stderr.resume()
    if (!output.includes('listening on')) throw new Error(`tcpdump on ${member}: ${output}`)
  }

  #onLine(member: string, line: string): void {
    const [, time, device = '', text = ''] = /^(\d+\.\d{9}) (\S+) +(.*)/.exec(line) ?? []
    if (time === undefined) {
      // The packet inside a tunnel has a second line.
      const outer = this.#packets.findLast((packet) => packet.member === member)
      if (outer !== undefined) outer.text += ` ${line}`
      return
    }
    const timeNs = BigInt(time.replace('.', ''))
    if (device === 'lo' && text.includes(`ip-proto-${BARRIER_PROTOCOL}`)) {
      this.#barriers.emit(member, { timeNs, packets: this.#packets.filter((packet) => packet.member === member) })
    } else {
      this.#packets.push({ member, device, text, timeNs })
    }
  }
}

/** An IPv4 packet for a foreign MAC, which the kernel discards before any rule sees it. */
function barrierFrame(): Buffer {
  const frame = Buffer.alloc(14 + PROBE_BYTES)
  frame.writeUInt8(0x02, 0)
  frame.writeUInt16BE(0x0800, 12)
  const packet = frame.subarray(14)
  packet.writeUInt8(0x45, 0)
  packet.writeUInt16BE(PROBE_BYTES, 2)
  packet.writeUInt8(BARRIER_PROTOCOL, 9)
  return frame
}

/** An encrypted packet belongs to the leg of the plain packet that entered its sender's tunnel last. */
function withLegs(packets: readonly CapturedPacket[]): Sighting[] {
  /** The leg of the plain packet that a member has not yet sent on in encrypted form. */
  const pending = new Map<string, Leg>()
  const byOuterSource = new Map<string | undefined, Leg>()
  return packets.map(({ member, device, text }) => {
    const plain = /ICMP echo (request|reply)/.exec(text)?.[1] as Leg | undefined
    if (plain !== undefined) {
      if (device.startsWith('flannel') && text.startsWith('Out')) pending.set(member, plain)
      return { member, device, text, leg: plain }
    }
    const source = /IP (\S+) >/.exec(text)?.[1]
    if (text.startsWith('Out') && pending.has(member)) {
      byOuterSource.set(source, pending.get(member)!)
      pending.delete(member)
    }
    const leg = byOuterSource.get(source)
    if (leg === undefined) throw new Error(`tcpdump on ${member} saw a packet that is not the probe: ${text}`)
    return { member, device, text, leg }
  })
}
