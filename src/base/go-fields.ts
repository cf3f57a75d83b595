// Reads the keys of a JSON object as Go's encoding/json reads them into a struct, and so as every other CNI plugin does.
import { isJsonObject, type JsonObject } from './json-object.ts'

/** Go also takes the Kelvin sign for a k, and the long s for an s. */
function fold(key: string): string {
  return key.toUpperCase().toLowerCase()
}

/**
 * Returns the members that match one of `names` in any case, under that name. Of several members for one name the last
 * one counts, and objects are merged. A `null` does not replace a string.
 */
export function goFields(object: JsonObject, names: readonly string[]): JsonObject {
  const fields: Record<string, unknown> = {}
  for (const [key, value] of Object.entries(object)) {
    const name = names.find((candidate) => fold(candidate) === fold(key))
    if (name === undefined) continue
    const before = fields[name]
    if (isJsonObject(before) && isJsonObject(value)) fields[name] = { ...before, ...value }
    else if (value !== null || typeof before !== 'string') fields[name] = value
  }
  return fields
}

/** Returns each key that has no effect in the sorted object, with the later key in another case that Go reads instead. */
export function shadowedKeys(object: JsonObject): { readonly key: string; readonly by: string }[] {
  const keys = Object.keys(object).sort()
  const last = new Map(keys.map((key) => [fold(key), key]))
  return keys.map((key) => ({ key, by: last.get(fold(key))! })).filter(({ key, by }) => key !== by)
}
