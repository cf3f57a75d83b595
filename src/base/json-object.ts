// JSON objects of other programs, whose members have no known type.
import { orNull } from './or-null.ts'

export type JsonObject = Readonly<Record<string, unknown>>

export function isJsonObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** Returns `null` for any other text. */
export function parseJsonObject(text: string): JsonObject | null {
  const value: unknown = orNull(() => JSON.parse(text))
  return isJsonObject(value) ? value : null
}
