// What to do about another program's route that takes packets of the pod network.
import { type Remedy, sh, step } from '../../base/remedy.ts'
import { foreignRangeRemedy } from '../foreign-bridges.ts'

/**
 * The kernel's own route belongs to an address. Deleting it would cut off the network of that interface, so the address must move.
 * @param route the words of `ip route`, joined by blanks
 */
export function conflictRemedy(route: string): Remedy {
  const words = route.split(' ')
  const after = (key: string): string => (words.includes(key) ? words[words.lastIndexOf(key) + 1] : null) ?? ''
  if (after('proto') !== 'kernel') {
    return step('If no program needs the conflicting route, delete it.', sh`ip route delete ${words}`)
  }
  const device = after('dev')
  return (
    foreignRangeRemedy(device) ?? `Give ${device} an address outside the pod network, or choose another pod network.`
  )
}
