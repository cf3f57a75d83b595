// Remedies in JSON. The field of a remedy holds one line of text, as it has in every release, and a second field beside it
// holds the steps.
import { isJsonObject } from './json-object.ts'
import { type Remedy, remedyFrom, type Step, Steps, stepsOf } from './remedy.ts'
import { hasControls } from './text.ts'

type Fields = Readonly<Record<string, unknown>>

/** `remedy` has `steps` beside it, and any other field, such as `next`, has `nextSteps`. */
const stepFieldOf = (field: string) => (field === 'remedy' ? 'steps' : `${field}Steps`)

/**
 * Returns data for JSON or YAML, in which every remedy is text and has its steps beside it. A field with another name
 * than `remedy` gets steps only if it has a command. A list of remedies gets a list of steps for each item.
 */
export function withSteps(data: unknown): unknown {
  if (data instanceof Steps) return data.toString()
  return mapChildren(data, withSteps, (object) => {
    let result = object
    for (const field in object) {
      const value = object[field]
      if (value instanceof Steps || (field === 'remedy' && typeof value === 'string')) {
        result = { ...result, [stepFieldOf(field)]: stepsOf(value) }
      } else if (Array.isArray(value) && value.some((item) => item instanceof Steps)) {
        result = { ...result, [stepFieldOf(field)]: value.map(stepsOf) }
      }
    }
    return result
  })
}

/** Reverses {@link withSteps} for data from another process. A remedy with missing or invalid steps stays plain text. */
export function withRemedies<T>(data: T): T {
  return mapChildren(data, withRemedies, (object) => {
    let result = object
    for (const stepField in object) {
      if (stepField !== 'steps' && !stepField.endsWith('Steps')) continue
      const field = stepField === 'steps' ? 'remedy' : stepField.slice(0, -'Steps'.length)
      if (!Object.hasOwn(object, field)) continue
      const { [stepField]: list, ...rest } = result
      result = { ...rest, [field]: readField(object[field], list) }
    }
    return result
  }) as T
}

function readField(value: unknown, list: unknown): unknown {
  if (typeof value === 'string') return readRemedy(value, list)
  return Array.isArray(value) && Array.isArray(list) ? value.map((item, index) => readField(item, list[index])) : value
}

/** Returns the remedy that another process has written as `text` and `list`. */
function readRemedy(text: string, list: unknown): Remedy {
  return Array.isArray(list) && list.length > 0 && list.every(isStep) ? remedyFrom(list) : text
}

/** A command with a control character could hide a part of itself, or run when it is pasted. */
function isStep(value: unknown): value is Step {
  if (!isJsonObject(value)) return false
  const { text, command, host, hasPlaceholder = true } = value
  const isLine = (field: unknown) => field === undefined || (typeof field === 'string' && !hasControls(field))
  return typeof text === 'string' && isLine(command) && isLine(host) && hasPlaceholder === true
}

/** Applies `change` to a plain object, and `map` to its children. Copies only what changes, because a status can be large. */
function mapChildren(data: unknown, map: (child: unknown) => unknown, change: (object: Fields) => Fields): unknown {
  if (typeof data !== 'object' || data === null) return data
  if (Array.isArray(data)) {
    const items = data.map((item) => map(item))
    return items.some((item, index) => item !== data[index]) ? items : data
  }
  if (Object.getPrototypeOf(data) !== Object.prototype) return data
  let result = change(data as Fields)
  for (const key in result) {
    const child = map(result[key])
    if (!Object.is(child, result[key])) result = { ...result, [key]: child }
  }
  return result
}
