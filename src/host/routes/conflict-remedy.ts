// What to do about another program's route that takes packets of the pod network.
import { type Remedy, sh, step } from '../../base/remedy.ts'
import { foreignRangeRemedy } from '../foreign-bridges.ts'
import { isConnected } from './network-overlap.ts'

/**
 * Deleting the route of a link would cut off the network of that interface, so its address must move.
 * @param route the words of `ip route`, joined by blanks
 */
export function conflictRemedy(route: string): Remedy {
  const words = route.split(' ')
  const after = (key: string): string => (words.includes(key) ? words[words.lastIndexOf(key) + 1] : null) ?? ''
  if (!isConnected({ protocol: after('proto'), ...(words.includes('via') && { gateway: after('via') }) })) {
    return step('If no program needs the conflicting route, delete it.', sh`ip route delete ${words}`)
  }
  const device = after('dev')
  return (
    foreignRangeRemedy(device) ?? `Give ${device} an address outside the pod network, or choose another pod network.`
  )
}
