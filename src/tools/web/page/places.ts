// The browser's Back and Forward move between the views of a page, and between the stops of a tour. They change nothing else.
import { type HashValues, hashParameters, setHash } from './hooks.ts'

const PLACE_KEYS = ['view', 'stop', 'step']

/** As `setHash`, but the present place stays in the browser's history. */
export function goTo(values: HashValues): void {
  const hash = hashParameters()
  if (PLACE_KEYS.some((key) => key in values && values[key] !== hash.get(key))) history.pushState(history.state, '')
  setHash(values)
}

/** The entries that grow from one link share a number. An entry with another one is another link, and opens as a whole. */
export function followHistory(): void {
  let visit: unknown
  let hash = ''
  const remember = (): void => {
    if (history.state === null) history.replaceState(Math.random(), '')
    visit = history.state
    hash = location.hash
  }
  remember()
  addEventListener('hashset', remember)
  addEventListener('popstate', () => {
    if (history.state !== visit) return remember()
    const place = hashParameters()
    history.replaceState(visit, '', hash || '#')
    setHash(Object.fromEntries(PLACE_KEYS.map((key) => [key, place.get(key)])))
  })
}
