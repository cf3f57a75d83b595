// Tree, line and diagrams of packets that passed through two real engines.
import { expect, test } from 'vitest'
import { FLAG_SYN } from '../../../../../dataplane/wire/tcp.ts'
import { tracePage } from '../../../../../src/cli/trace/trace-outputs.ts'
import { summarizePacket } from '../../../../../src/tools/capture/packet-summary.ts'
import { byStart } from '../../../../../src/tools/trace/journey/journey.ts'
import { diagramMermaid, diagramOf, diagramSvg, diagramText } from '../../../../../src/tools/trace/view/diagram.ts'
import { journeyLine, journeyTree } from '../../../../../src/tools/trace/view/journey-text.ts'
import {
  countingBytes,
  fragmentHeader,
  IPV6,
  icmpEcho,
  superFromTun,
  tcpPacket,
  udpPacket,
} from '../../../../support/engine/packets.ts'
import { NAMES, PIPE, tracedPair } from '../../../../support/trace/traced-pair.ts'

const { a, b, onA, journeys } = tracedPair()
a.sendFromTun(superFromTun(tcpPacket({ sequence: 7, payload: countingBytes(300), checksum: 'partial' }), 100))
a.send(tcpPacket({ flags: FLAG_SYN }), icmpEcho({ payload: countingBytes(1472) }))
b.receive()
b.send(udpPacket({ source: '10.244.2.3', destination: '10.244.1.2' }))
a.receive()
a.send(tcpPacket({ flags: FLAG_SYN }))
const ALL = journeys().sort(byStart)
const tree = (index: number, verbosity = 0) => journeyTree(ALL[index]!, { names: NAMES, verbosity }, PIPE)

test('a tree shows one segment, with -v all, with -vv the bytes', () => {
  expect(tree(0)).toMatchInlineSnapshot(`
    "pod-a 10.244.1.2:40000 → pod-b 10.244.2.3:80  TCP ACK, 340 bytes in 3 segments
    packet 159301431 at 2027-01-15T08:00:00.000000Z
    a
         +0 µs  1 tun-read     340 bytes from the TUN, a TCPv4 super-packet to be segmented at 100, checksum partial
                2 check        passed: version and lengths are valid
         +1 µs  3 lookup       10.244.2.3 is behind 10.244.2.0/24 → 192.0.2.2 (VTEP 0a:00:00:00:00:02) (table generation 1)
                               a kernel VTEP would use:
                    route      10.244.2.0/24 via 10.244.2.0 dev flannel.1 onlink
                    neighbour  10.244.2.0 dev flannel.1 lladdr 0a:00:00:00:00:02 PERMANENT
                    FDB        0a:00:00:00:00:02 dev flannel.1 dst 192.0.2.2 self permanent
         +2 µs  4 fit          140 bytes, the tunnel MTU is 1450
         +3 µs  5 segment      segment 1: 140 bytes
         +4 µs  6 encap        22 bytes of tunnel header in front
                    outer      192.0.2.1 → 192.0.2.2:8472, VNI 1
                    size       140 + 14 Ethernet + 8 VXLAN + 8 UDP + 20 IPv4 = 190 bytes
                  …            2 more segments; -v shows them
         +9 µs  7 send         3 packets, 486 bytes to 192.0.2.2:8472
    b
        +20 µs  1 receive      162 bytes from 192.0.2.1:8472, a GRO batch of 162 bytes each
        +21 µs  2 decap        tunnel header accepted: 140 bytes inside
        +22 µs  3 source-check inner source 10.244.1.2 lies in 10.244.1.0/24 → 192.0.2.1 (VTEP 0a:00:00:00:00:01)
        +23 µs  4 ecn          outer Not-ECT, inner Not-ECT → Not-ECT
        +24 µs  5 checksum     transport checksum verified
        +25 µs  6 merge        opens a super-packet
        +43 µs  7 tun-write    3 packets, 340 bytes into the TUN, a TCPv4 super-packet to be segmented at 100
    → delivered to the kernel of b after 43 µs

    "
  `)
  expect(tree(0, 1).match(/6 encap|2 decap/g)).toHaveLength(6)
  expect(tree(0, 2).slice(tree(0, 1).length)).toMatch(/UDP payload.*VXLAN.*0a 00 00 00 00 02/s)
})

test('a tree fits 80 columns of an ASCII terminal', () => {
  for (const journey of ALL) {
    const text = journeyTree(journey, { names: NAMES, verbosity: 1 }, { colour: false, unicode: false, columns: 80 })
    expect(text).not.toMatch(/.{81}|[^ -~\n]|\?/)
  }
})

test('one line for each packet', () => {
  expect(ALL.map((journey) => journeyLine(journey, NAMES, PIPE)).join('')).toMatchInlineSnapshot(`
    "08:00:00.000000Z  pod-a 10.244.1.2:40000 → pod-b 10.244.2.3:80  TCP ACK, 340 bytes in 3 segments  → delivered to the kernel of b after 43 µs
    08:00:00.000010Z  pod-a 10.244.1.2:40000 → pod-b 10.244.2.3:80  TCP SYN, 40 bytes  → delivered to the kernel of b after 34 µs
    08:00:00.000014Z  pod-a 10.244.1.2 → pod-b 10.244.2.3  ICMP echo request seq 1, 1500 bytes  ✗ dropped on a: too-big
    08:00:00.000045Z  pod-b 10.244.2.3:4000 → pod-a 10.244.1.2:5000  UDP, 28 bytes  → delivered to the kernel of a after 10 µs
    08:00:00.000056Z  pod-a 10.244.1.2:40000 → pod-b 10.244.2.3:80  TCP SYN, 40 bytes  ✗ lost between a and b
    "
  `)
})

test('a diagram shows directions, drops, ICMP answers and retransmissions', () => {
  expect(diagramText(diagramOf(ALL, NAMES), PIPE)).toMatchInlineSnapshot(`
    "pod-a     a         b         pod-b
    │────────▶│════════▶│────────▶│  +0 µs TCP ACK, 340 bytes
    │────────▶│════════▶│────────▶│  +10 µs TCP SYN, 40 bytes
    │────────✗│         │         │  +14 µs ICMP echo request seq 1, 1500 bytes
    │         │         │         │    dropped on a: too-big
    │◀────────│         │         │  ICMP fragmentation needed
    │◀────────│◀════════│◀────────│  +45 µs UDP, 28 bytes
    │────────▶│════════✗│         │  +56 µs TCP SYN, 40 bytes, retransmission
    │         │         │         │    lost between a and b
    "
  `)
  expect(diagramMermaid(diagramOf(ALL.slice(2), NAMES))).toMatchInlineSnapshot(`
    "sequenceDiagram
      participant p0 as pod-a
      participant p1 as a
      participant p2 as b
      participant p3 as pod-b
      p0-xp1: +0 µs ICMP echo request seq 1, 1500 bytes
      Note over p1: dropped on a: too-big
      p1->>p0: ICMP fragmentation needed
      p3->>p2: +31 µs UDP, 28 bytes
      p2-->>p1: tunnel
      p1->>p0: delivered
      p0->>p1: +42 µs TCP SYN, 40 bytes
      p1--xp2: tunnel
      Note over p2: lost between a and b
    "
  `)
})

test('names from a file cannot add markup or control characters to a diagram', () => {
  const diagram = diagramOf(ALL, new Map([['10.244.1.2', '<script>\u001b]0']]))
  for (const text of [diagramSvg(diagram), diagramMermaid(diagram)]) expect(text).toContain('#60;script')
  expect(diagramText(diagram, PIPE) + diagramSvg(diagram) + diagramMermaid(diagram)).not.toContain('\u001b')
})

test('the page has the rows of the tree', () => {
  const { sections } = tracePage(ALL, { coverage: [onA.coverage], names: NAMES, journeys: [], lostRecords: 0 }, false)
  expect(sections.map(({ verdict }) => verdict?.good)).toEqual([undefined, true, true, false, true, false])
  const rows = sections[1]!.blocks.flatMap((block) => (block.kind === 'table' ? block.rows : []))
  const words = (text: string) => text.trim().split(/ +/).join(' ')
  expect(rows.map((row) => words(row.join(' ')))).toEqual(tree(0).match(/^ .*/gm)!.map(words))
})

test.each([
  [icmpEcho(IPV6), 'ICMPv6 echo request seq 1'],
  [udpPacket({ fragmentWord: 185 }), 'IPv4 fragment at 1480'],
  [tcpPacket({ flags: 0x12 }), 'TCP SYN,ACK'],
])('summarizes packet %#, also if it ends at any byte', (bytes, text) => {
  expect(summarizePacket({ bytes, length: bytes.length })?.text).toBe(text)
  for (let length = 0; length < bytes.length; length++) {
    expect(summarizePacket({ bytes: bytes.subarray(0, length), length })?.text ?? '').not.toMatch(/null|NaN|undefined/)
  }
})

test('a later IPv6 fragment is named by its offset', () => {
  const bytes = icmpEcho({ ...IPV6, extensions: [fragmentHeader(1232, 0)] })
  expect(summarizePacket({ bytes, length: bytes.length })?.text).toBe('IPv6 fragment at 1232')
})

test('with the time of day, a line and a tree give the age of the packet', () => {
  const journey = ALL[0]!
  const nowMs = Number(journey.traces[0].timeNs / 1_000_000n) + 125_000
  expect(journeyLine(journey, NAMES, PIPE, nowMs)).toContain('Z (2m5s ago)  ')
  expect(journeyTree(journey, { names: NAMES, verbosity: 0, nowMs }, PIPE)).toContain('Z (2m5s ago)\n')
})
