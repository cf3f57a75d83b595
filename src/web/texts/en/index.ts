// The English table of texts, assembled from one file for each area. Backticks mark code: see `Prose`.

import { engine } from './engine.ts'
import { exercises } from './exercises.ts'
import { frame } from './frame.ts'
import { leases } from './leases.ts'
import { map } from './map.ts'
import { overview } from './overview.ts'
import { picture } from './picture.ts'
import { playground } from './playground.ts'
import { simulation } from './simulation.ts'
import { tour } from './tour.ts'
import { verdict } from './verdict.ts'
import { journey, tables, terms, topology, traffic, why } from './views.ts'

export const en = {
  engine,
  exercises,
  frame,
  journey,
  leases,
  map,
  overview,
  picture,
  playground,
  simulation,
  tables,
  terms,
  topology,
  tour,
  traffic,
  verdict,
  why,
}
