// The check of `--preflight` that concerns the next start itself: its store, its network config and its TCP ports.
import { withRemedy } from '../../../base/errors.ts'
import { outageInWords, responseInWords } from '../../../model/status/status-line.ts'
import { error, type Finding, ok, warning } from '../../node/finding.ts'
import type { Facts } from '../facts.ts'

const OTHER_FLAGS =
  'to check other flags, give them as to run: flannelette doctor --preflight --etcd-endpoints URL; --host-only leaves the store out'

export function nextStart({ start, view }: Facts): Finding[] {
  if (start === undefined) {
    if (view.status === null || !view.alive) return []
    const { store, conditions = [] } = view.status
    if (store.reachable) return [ok(`the store ${responseInWords(store, 'answers the running daemon')}`)]
    const remedy = conditions.find(({ about }) => about === 'store')?.remedy
    return [error(`the store is ${outageInWords(view.status)}`, remedy ?? 'start the store or restore the connection')]
  }
  const { origin, obstacles, underlay } = start
  const found = [
    ...obstacles.map(({ message, remedy }) =>
      error(
        `a start with ${origin} would not succeed: ${message}`,
        remedy ? withRemedy(remedy, OTHER_FLAGS) : OTHER_FLAGS,
      ),
    ),
    ...(underlay?.warnings ?? []).map((sentence) => warning(sentence, 'flannelette config check --host shows more')),
  ]
  return found.length > 0 ? found : [ok(`a start with ${origin} finds its store and a usable network config`)]
}
