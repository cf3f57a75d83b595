// The table of texts in Simplified Chinese. A language model translated it; docs/zh.md lists its terms.
import { frame } from './frame.ts'
import { leases } from './leases.ts'
import { map } from './map.ts'
import { tour } from './tour.ts'

export const zh = { frame, leases, map, tour }
