// An explained packet as the filters of `trace` see it.

import { DROP_REASON_NAMES, parseIpAddress } from '../../../dataplane/index.ts'
import { recordedFields } from '../capture/captured-packet.ts'
import { fieldValue, type Header, isIpHeader } from '../capture/dissect/frame.ts'
import type { FilterSubject } from '../trace/filter/trace-filter.ts'
import type { Explanation } from './explanation.ts'

/** A packet without a tunnel counts as inner and as outer: a capture does not say on which side it was taken. */
export function subjectOfExplanation({ frame, headers, prediction, captured }: Explanation): FilterSubject {
  const { bytes, wireLength = bytes.length } = frame
  const packets = (side: Header['side']) =>
    headers
      .filter((header) => isIpHeader(header) && (header.side ?? side) === side)
      .map(({ at }) => ({ bytes: bytes.subarray(at), length: wireLength - at }))
  const recorded = recordedFields(captured)
  const { verdict, reason } = prediction ?? {
    verdict: recorded.get('verdict'),
    reason: DROP_REASON_NAMES.find((name) => name === recorded.get('reason')) ?? null,
  }
  const peer = recorded.get('peer')
  const outerAddresses = headers
    .filter((header) => isIpHeader(header) && header.side === 'outer')
    .flatMap((header) => [fieldValue(header, 'source'), fieldValue(header, 'destination')])
  const named = [...(peer === null ? [] : (captured?.names ?? []))]
    .filter(([, name]) => name === peer)
    .map(([address]) => address)
  const peers = (peer === null ? outerAddresses : [peer]).flatMap((text) => parseIpAddress(text) ?? named)
  return { inner: packets('inner'), outer: packets('outer'), verdict, reason, peers }
}
