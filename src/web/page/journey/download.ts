// Saves journeys as the capture file that `flannelette trace -w` would write.
import { concatBytes } from '../../../base/bytes.ts'
import type { Journey } from '../../../tools/trace/journey/journey.ts'
import type { AddressNames } from '../../../tools/trace/packet-trace.ts'
import { PcapngWriter } from '../../../tools/trace/wireshark/pcapng-writer.ts'

/** The browser reads the file some time after the click. */
const KEEP_FILE_MS = 60_000

export function downloadCapture(journeys: readonly Journey[], names: AddressNames, clusterName: string): void {
  // A node whose VNI or port was changed appears once for each setting.
  const nodes = new Map(
    journeys.flatMap(({ traces }) => traces.map(({ node }) => [JSON.stringify(node), node] as const)),
  )
  const writer = new PcapngWriter([...nodes.values()], names)
  const bytes = concatBytes([writer.start(), ...journeys.map((journey) => writer.add(journey)), writer.end(0)])
  const link = document.createElement('a')
  link.href = URL.createObjectURL(new Blob([bytes.slice()], { type: 'application/x-pcapng' }))
  link.download = `${clusterName}.pcapng`
  link.click()
  setTimeout(() => URL.revokeObjectURL(link.href), KEEP_FILE_MS)
}
