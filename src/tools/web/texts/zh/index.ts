// The table of texts in Simplified Chinese. A language model translated it; docs/zh.md lists its terms.

export { engine } from './engine.ts'
export { glossary } from './glossary.ts'
export { leases } from './leases.ts'
export { map, picture } from './map.ts'
export { exercises, playground } from './playground.ts'
export { simulation } from './simulation.ts'
export { tour } from './tour.ts'
export { overview, verdict } from './verdict.ts'
export { frame, journey, tables, terms, topology, traffic, why } from './views.ts'
