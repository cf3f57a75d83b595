// Keeps the scenario in the URL hash, which browsers send to no server: `scenario` is `{ version, scenario, position }`
// as JSON in base64url (RFC 4648).

import { setHash } from '../page/hooks.ts'
import { parseScenario } from '../simulation/parse-scenario.ts'
import type { Session } from './session.ts'

const LINK_VERSION = 1
/** Browsers limit the rate at which a page may replace its URL. */
const WRITE_DELAY_MS = 300

/** Loads the scenario of the URL, now and whenever another link is opened, and writes each change back. */
export function followAddressBar(session: Session): void {
  readLink(session)
  addEventListener('hashchange', () => readLink(session))
  let timer = 0
  session.subscribe(() => {
    clearTimeout(timer)
    if (session.linkProblem === undefined) timer = window.setTimeout(() => writeLink(session), WRITE_DELAY_MS)
  })
}

/** Updates the address bar, and returns its URL. */
export function writeLink(session: Session): string {
  setHash({ scenario: encode(session) })
  return location.href
}

/** Returns the link as a lecturer hands it out: see `useIsWhyOff`. */
export function withoutWhy(link: string): string {
  const url = new URL(link)
  const parameters = new URLSearchParams(url.hash.slice(1))
  parameters.set('why', 'off')
  url.hash = `${parameters}`
  return url.href
}

function readLink(session: Session): void {
  const text = new URLSearchParams(location.hash.slice(1)).get('scenario')
  if (text === null || (text === encode(session) && session.linkProblem === undefined)) return
  try {
    const { version, scenario, position } = decode(text)
    if (version !== LINK_VERSION) throw new Error('it was made by another version of the playground')
    if (typeof position !== 'number' || !Number.isInteger(position)) throw new Error('its position is not an integer')
    session.load(parseScenario(scenario), position)
  } catch (error) {
    session.refuseLink(
      `Cannot open this link: ${(error as Error).message}. Ask for a new link, or use the cluster below.`,
    )
  }
}

/** A valid scenario holds only ASCII, which `btoa` accepts. */
function encode({ simulation: { scenario, position } }: Session): string {
  return btoa(JSON.stringify({ version: LINK_VERSION, scenario, position }))
    .replaceAll('+', '-')
    .replaceAll('/', '_')
    .replaceAll('=', '')
}

function decode(text: string): Record<string, unknown> {
  try {
    return { ...JSON.parse(atob(text.replaceAll('-', '+').replaceAll('_', '/'))) }
  } catch (cause) {
    throw new Error('it is incomplete or damaged', { cause })
  }
}
