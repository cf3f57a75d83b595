// Keeps the scenario in the URL hash, which browsers send to no server.

import { hashParameters, setHash } from '../../tools/web/page/hooks.ts'
import { NO_QUESTION } from '../../tools/web/page/question.tsx'
import { decodeLink, encodeLink } from '../simulation/link-format.ts'
import { isLargeAction } from '../simulation/work.ts'
import type { Session } from './session.ts'

/** Browsers limit the rate at which a page may replace its URL. */
const WRITE_DELAY_MS = 300

/** Loads the scenario of the URL, now and whenever another link is opened, and writes each change back. */
export function followAddressBar(session: Session): void {
  let knownHash = location.hash
  addEventListener('hashset', () => {
    knownHash = location.hash
  })
  const open = () => {
    knownHash = location.hash
    // A link with a cluster, but without a view, shows the map. One that asks for nothing begins the tour.
    const hash = hashParameters()
    if (!['view', 'scenario', 'filter'].some((key) => hash.has(key))) setHash({ view: 'tour' })
    readLink(session)
  }
  open()
  // Back and Forward within one link have set the hash themselves, and keep the scenario.
  addEventListener('hashchange', () => location.hash !== knownHash && open())
  // The browser announces a new link some time after it is in the address bar. A write in between would destroy it.
  const write = () => {
    if (location.hash === knownHash) writeLink(session)
  }
  // Why then opens on the new packet, and a lecturer's setting ends with its exercise.
  session.onNew = (what) => setHash({ ...NO_QUESTION, ...(what === 'cluster' && { why: null }) })
  let timer = 0
  session.subscribe(() => {
    clearTimeout(timer)
    if (session.linkProblem === undefined) timer = window.setTimeout(write, WRITE_DELAY_MS)
  })
}

/** Updates the address bar, and returns its URL. */
export function writeLink(session: Session): string {
  setHash({ scenario: encode(session) })
  return location.href
}

/** Stops in front of the first large action, which Forward runs. */
function readLink(session: Session): void {
  const text = hashParameters().get('scenario')
  if (text === null || (text === encode(session) && session.linkProblem === undefined)) return
  try {
    const content = decodeLink(text)
    if (typeof content === 'string') {
      session.refuseLink(({ playground }) => playground.link[content])
      return
    }
    const { scenario, position } = content
    const large = scenario.actions.findIndex(isLargeAction)
    session.load(scenario, large < 0 ? position : Math.min(position, large))
  } catch (error) {
    session.refuseLink(() => (error as Error).message)
  }
}

function encode({ simulation: { scenario }, goal }: Session): string {
  return encodeLink({ scenario, position: goal })
}
