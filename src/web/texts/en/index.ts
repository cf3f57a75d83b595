// The English table of texts, assembled from one file for each area. Backticks mark code: see `Prose`.
import { frame } from './frame.ts'
import { leases } from './leases.ts'
import { map } from './map.ts'
import { tour } from './tour.ts'

export const en = { frame, leases, map, tour }
