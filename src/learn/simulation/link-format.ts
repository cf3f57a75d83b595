// The `scenario` of a link: `{ version, scenario, position }` as JSON in base64url (RFC 4648). It is not compressed, so
// its length limits the work of reading it. Version 1 has the name of an exercise, which tells the cause; version 2 its number.
import { INPUT_LIMITS } from '../../base/input-limits.ts'
import { isJsonObject, parseJsonObject } from '../../base/json-object.ts'
import { orNull } from '../../base/or-null.ts'
import { SIMULATED_EXERCISES } from './exercises.ts'
import { parseScenario } from './parse-scenario.ts'
import type { Scenario } from './scenario.ts'

const LINK_VERSION = 2

export interface LinkContent {
  readonly scenario: Scenario
  /** From 0 to the number of actions. */
  readonly position: number
}

export type LinkRefusal = 'tooLong' | 'damaged' | 'otherVersion' | 'badPosition'

/** A valid scenario holds only ASCII, which `btoa` accepts. */
export function encodeLink({ scenario, position }: LinkContent): string {
  const number = (SIMULATED_EXERCISES as readonly unknown[]).indexOf(scenario.setup.exercise) + 1
  const setup = number === 0 ? scenario.setup : { ...scenario.setup, exercise: number }
  return btoa(JSON.stringify({ version: LINK_VERSION, scenario: { ...scenario, setup }, position }))
    .replaceAll('+', '-')
    .replaceAll('/', '_')
    .replaceAll('=', '')
}

/**
 * Returns the link to an exercise as a lecturer hands it out: see `useIsWhyOff`. It has only the fault, because the actions,
 * and the questions and filters in `pageUrl`, may tell the repair.
 */
export function handoutLink(pageUrl: string, scenario: Scenario): string {
  const url = new URL(pageUrl)
  const lang = new URLSearchParams(url.hash.slice(1)).get('lang')
  const fault = encodeLink({ scenario: { ...scenario, actions: [] }, position: 0 })
  url.hash = `${new URLSearchParams({ scenario: fault, why: 'off', ...(lang && { lang }) })}`
  return url.href
}

/** @throws FlanneletteError `usage` for a scenario that is not valid */
export function decodeLink(text: string): LinkContent | LinkRefusal {
  if (text.length > INPUT_LIMITS.playgroundLink.most) return 'tooLong'
  const json = orNull(() => atob(text.replaceAll('-', '+').replaceAll('_', '/')))
  const content = parseJsonObject(json ?? '')
  if (content === null) return 'damaged'
  const { version, position } = content
  if (version !== 1 && version !== LINK_VERSION) return 'otherVersion'
  if (typeof position !== 'number' || !Number.isInteger(position)) return 'badPosition'
  const scenario = parseScenario(version === 1 ? content.scenario : withExerciseName(content.scenario))
  return { scenario, position: Math.max(0, Math.min(position, scenario.actions.length)) }
}

/** Leaves anything else to `parseScenario`. */
function withExerciseName(scenario: unknown): unknown {
  if (!isJsonObject(scenario)) return scenario
  const { setup } = scenario
  if (!isJsonObject(setup) || typeof setup.exercise !== 'number') return scenario
  return { ...scenario, setup: { ...setup, exercise: SIMULATED_EXERCISES[setup.exercise - 1] ?? null } }
}
