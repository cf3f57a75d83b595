// The page of `trace --html`: a sequence diagram, and for each packet the rows of the tree and its bytes.
import { pluralize } from '../../base/text.ts'
import type { Block, Page, Section } from '../../tools/trace/html/page.ts'
import { byStart, hasFailed, type Journey, type JourneySource } from '../../tools/trace/journey/journey.ts'
import { isoMicroseconds } from '../../tools/trace/journey/json-lines.ts'
import type { AddressNames } from '../../tools/trace/packet-trace.ts'
import { diagramOf, diagramSvg } from '../../tools/trace/view/diagram.ts'
import {
  journeyBytes,
  journeyTitle,
  journeyVerdictText,
  LOST_HINT,
  leadingTraces,
} from '../../tools/trace/view/journey-text.ts'
import { stepRows } from '../../tools/trace/view/step-rows.ts'
import { stepTitle } from '../../tools/trace/view/step-text.ts'

export function tracePage(journeys: readonly Journey[], source: JourneySource, allSegments: boolean): Page {
  const { coverage, names, lostRecords } = source
  const nodes = coverage.map(({ node }) => node.name).join(', ')
  const lost = lostRecords > 0 ? `; ${pluralize(lostRecords, 'record')} not kept` : ''
  const caption = 'The packets below in order of time. A thick line is the tunnel, a cross a drop or a loss.'
  const diagram: Block = { kind: 'image', caption, svg: diagramSvg(diagramOf(journeys, names)) }
  const packets = journeys.toSorted(byStart).map((journey) => packetSection(journey, names, allSegments))
  return {
    title: 'Packet trace',
    about: `${pluralize(journeys.length, 'packet')} traced on ${nodes}${lost}.`,
    sections: packets.length === 0 ? [] : [{ heading: 'Sequence', blocks: [diagram] }, ...packets],
  }
}

function packetSection(journey: Journey, names: AddressNames, allSegments: boolean): Section {
  const { id, timeNs } = journey.traces[0]
  const blocks: Block[] = [{ kind: 'text', text: `packet ${id} at ${isoMicroseconds(timeNs)}` }]
  for (const trace of allSegments ? journey.traces : leadingTraces(journey)) {
    const rows = stepRows(trace, timeNs, allSegments).map((row) => [row.time, stepTitle(row), row.text])
    blocks.push({
      kind: 'table',
      caption: `${trace.node.name}, ${trace.direction}`,
      columns: ['time', 'step', 'result'],
      rows,
    })
  }
  if (journey.verdict === 'lost') blocks.push({ kind: 'text', text: LOST_HINT })
  const captured = journeyBytes(journey)
  if (captured !== null) blocks.push({ kind: 'bytes', ...captured })
  const verdict = {
    good: !hasFailed(journey) && journey.verdict !== 'incomplete',
    text: journeyVerdictText(journey, names),
  }
  return { heading: journeyTitle(journey, names), verdict, blocks }
}
