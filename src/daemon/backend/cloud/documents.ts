// Reads the responses of clouds, whose members may be missing or of any type.
import { isJsonObject, type JsonObject } from '../../../base/json-object.ts'

/** Returns the value at a path of names; `undefined` if there is none. */
export function valueAt(document: unknown, ...path: readonly string[]): unknown {
  return path.reduce((found: unknown, name) => (isJsonObject(found) ? found[name] : undefined), document)
}

/** Returns the empty text for anything but a text. */
export function textAt(document: unknown, ...path: readonly string[]): string {
  const value = valueAt(document, ...path)
  return typeof value === 'string' ? value : ''
}

/** Returns the objects of a list; none for anything else. */
export function objectsAt(document: unknown, ...path: readonly string[]): JsonObject[] {
  const value = valueAt(document, ...path)
  return Array.isArray(value) ? value.filter(isJsonObject) : []
}

/** Returns the texts of a list; none for anything else. */
export function textsAt(document: unknown, ...path: readonly string[]): string[] {
  const value = valueAt(document, ...path)
  return Array.isArray(value) ? value.filter((item) => typeof item === 'string') : []
}
