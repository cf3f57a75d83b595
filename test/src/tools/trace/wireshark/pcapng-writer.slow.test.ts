// The pcapng of traces of the real engine, as tshark, capinfos and tcpdump read it.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { statisticsBlock } from '../../../../../src/tools/capture/pcapng-blocks.ts'
import type { Journey } from '../../../../../src/tools/trace/journey/journey.ts'
import { dropSentence } from '../../../../../src/tools/trace/view/step-text.ts'
import { PcapngWriter } from '../../../../../src/tools/trace/wireshark/pcapng-writer.ts'
import { profileFiles } from '../../../../../src/tools/trace/wireshark/wireshark-profile.ts'
import { enginePair, NODE_A, NODE_B } from '../../../../support/engine/engine-pair.ts'
import { countingBytes, IPV6, icmpEcho, ip, superFromTun, tcpPacket } from '../../../../support/engine/packets.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'
import {
  captureFile,
  needCaptureTools,
  readAll,
  toolLines,
  tsharkColumns,
  tsharkFields,
} from '../../../../support/trace/capture-tools.ts'
import { expectLargeCapture } from '../../../../support/trace/large-capture.ts'
import { NAMES, START_NS, tracedPair } from '../../../../support/trace/traced-pair.ts'
import { vxlanFrame } from '../../../../support/wire/vxlan-frame.ts'

type Pair = ReturnType<typeof tracedPair>

const withoutIcmpErrors = () => enginePair({ settings: { overlayAddress: null } })

function captureOf(pair: Pair, journeys: readonly Journey[] = pair.journeys()): Uint8Array {
  const writer = new PcapngWriter([pair.onA.node, pair.onB.node], NAMES)
  return Buffer.concat([
    writer.start('flannelette 1.2.3'),
    ...journeys.map((journey) => writer.add(journey)),
    writer.end(0),
  ])
}

/** Returns the first comment of each packet, without peer and generation. */
async function verdictsIn(capture: Uint8Array): Promise<string[]> {
  return (await readAll([capture])).map(({ comments }) => comments[0]!.replace(/ (peer|gen)=\S+/g, ''))
}

test('tshark with the profile, and tcpdump, show a ping at four capture points and a drop at one', (context) => {
  needCaptureTools(context)
  const pair = tracedPair(withoutIcmpErrors())
  const { a, b, onA, onB } = pair
  a.send(icmpEcho())
  b.receive()
  a.send(icmpEcho({ destination: '10.244.9.9' }))
  const [ping, drop] = onA.traces()
  const file = captureFile(
    captureOf(pair, pair.journeys([ping!, { ...drop!, worker: 3, lostBefore: 7 }, ...onB.traces()])),
  )
  const profile = temporaryDirectory()
  for (const [name, text] of Object.entries(profileFiles([]))) writeFileSync(join(profile, name), text)
  const none = '00:00:00:00:00:00'
  const overlay = 'eth:ethertype:ip:icmp:data'
  const underlay = `eth:ethertype:ip:udp:vxlan:${overlay}`
  const gen = `gen=${ping!.generation}`
  const macs = ({ mac }: { mac: string }) => [mac, `${none}|${mac}`, `${none}|${mac}`, mac, none]
  const expected = {
    'frame.interface_name': ['a:flannel.1', 'a:eth0', 'b:eth0', 'b:flannel.1', 'a:flannel.1'],
    'frame.protocols': [overlay, underlay, underlay, overlay, overlay],
    'frame.len': [98, 148, 148, 98, 98],
    'frame.packet_id': [...Array(4).fill(ping!.id), drop!.id],
    'frame.packet_flags_direction': [2, 2, 1, 1, 2].map((bits) => `0x0000000${bits}`),
    'frame.interface_queue': [0, 0, 0, 0, 3],
    'frame.drop_count': [0, 0, 0, 0, 7],
    'frame.coloring_rule.name': ['Overlay', 'Underlay', 'Underlay', 'Overlay', 'Dropped'],
    'eth.src': macs(onA.node),
    'eth.dst': macs(onB.node),
    'ip.dst_host': ['pod-b', 'b|pod-b', 'b|pod-b', 'pod-b', '10.244.9.9'],
    'ip.checksum.status': [1, '1|1', '1|1', 1, 1],
    '_ws.malformed': Array(5).fill(''),
  }
  const rows = tsharkFields(['--color', '-o', 'ip.check_checksum:TRUE', '-r', file], Object.keys(expected), {
    WIRESHARK_CONFIG_DIR: profile,
  })
  for (const [column, [field, values]] of Object.entries(expected).entries()) {
    expect
      .soft(
        rows.map((row) => row[column]),
        field,
      )
      .toEqual(values.map(String))
  }
  expect(tsharkColumns(file, profile)).toMatchObject({
    VNI: ['', '1', '1', '', ''],
    Verdict: [
      `step=tun-read peer=b ${gen}`,
      `step=send verdict=sent peer=b ${gen}`,
      `step=receive peer=a ${gen}`,
      `step=tun-write verdict=delivered peer=a ${gen}`,
      `step=tun-read verdict=dropped reason=no-route ${gen}`,
    ],
  })
  expect(toolLines(['tcpdump', '-nr', file]).filter((line) => line.includes('echo request'))).toHaveLength(5)
  const summary = toolLines(['capinfos', file]).join('\n')
  expect(summary).toMatch(/application: +flannelette \d.*-d udp.port==8472,vxlan.*OTV/s)
  expect(summary.match(/stat entries = 1/g)).toHaveLength(4)
})

test('each segment of a super-packet has its verdict and names its parent', async () => {
  const pair = tracedPair()
  pair.a.sendFromTun(superFromTun(tcpPacket({ payload: countingBytes(200), checksum: 'partial' }), 100))
  pair.b.receive()
  const sender = pair.onA.traces()[0]!
  expect(await verdictsIn(captureOf(pair, pair.journeys([sender, pair.onB.traces()[1]!])))).toEqual([
    'step=tun-read',
    `step=send verdict=lost parent=${sender.id}`,
    `step=send verdict=sent parent=${sender.id}`,
    'step=receive',
    'step=tun-write verdict=delivered',
  ])
})

test('a drop is on the last capture point that the packet reached', async () => {
  const pair = tracedPair()
  pair.underlay.socketAt(ip(NODE_B.underlay))!.deliver(vxlanFrame(icmpEcho(), { vni: 9 }), ip(NODE_A.underlay))
  pair.b.receive()
  pair.underlay.socketAt = () => undefined
  pair.a.send(icmpEcho())
  expect(await verdictsIn(captureOf(pair))).toEqual([
    'step=receive verdict=dropped reason=vni-unknown',
    'step=tun-read',
    'step=send verdict=dropped reason=tx-unreachable',
  ])
  expect((await readAll([captureOf(pair)]))[0]!.comments[1]).toBe(dropSentence('vni-unknown'))
})

test.each([{ destination: '10.244.9.9' }, { ...IPV6, destination: 'fd00:10:244:9::9' }])(
  'the ICMP error for $destination follows the drop, as it was written',
  async (addresses) => {
    const pair = tracedPair()
    pair.a.send(icmpEcho(addresses))
    expect(await verdictsIn(captureOf(pair))).toEqual([
      'step=tun-read verdict=dropped reason=no-route',
      'step=icmp-answer',
    ])
    const { bytes, direction } = (await readAll([captureOf(pair)]))[1]!
    expect([direction, ...bytes.subarray(14)]).toEqual(['inbound', ...pair.a.takeWritten()[0]!.packet])
  },
)

test('time never goes backwards: records are sorted while they are held, and a later one is marked', async () => {
  const { a, onA, journeys } = tracedPair(withoutIcmpErrors())
  for (const host of [1, 2, 3]) a.send(icmpEcho({ destination: `10.244.9.${host}` }))
  const [first, second, third] = journeys()
  const writer = new PcapngWriter([onA.node], NAMES)
  const chunks = [writer.start(), writer.add(third!), writer.tick(1), writer.add(second!), writer.tick(1)]
  expect(await readAll(chunks)).toHaveLength(2)
  const packets = await readAll([...chunks, writer.add(first!), writer.end(0)])
  expect(packets.map(({ timeNs }) => timeNs)).toEqual([second, third, third].map((one) => one!.traces[0].timeNs))
  expect(packets.map(({ comments }) => comments[2])).toEqual([undefined, undefined, `time-ns=${START_NS}`])
})

test('a time keeps the nanoseconds that a double would lose', () => {
  const block = Buffer.from(statisticsBlock(0, 1632111693905739620n, 0, 0))
  expect([block.readUInt32LE(12), block.readUInt32LE(16)]).toEqual([380005616, 889405284])
})

test('64 MiB are written and read in bounded memory', async (context) => {
  needCaptureTools(context)
  await expectLargeCapture(64, () => process.memoryUsage().heapUsed + process.memoryUsage().arrayBuffers)
})
