// The keys in which two network configs differ, for operators. Layout, order and the case of keys are no difference.
import { orNull } from '../base/or-null.ts'
import { maskSecrets } from '../base/secrets.ts'
import { sanitize } from '../base/text.ts'
import { type JsonNode, parseJson, toPlain } from './json-document.ts'

/** The values are compact JSON without secrets, and `null` for a key that is not set. */
export interface ConfigChange {
  /** As it is spelt: `Backend.VNI`. */
  readonly key: string
  readonly before: string | null
  readonly after: string | null
}

interface ConfigField {
  readonly name: string
  /** As compact JSON. */
  readonly value: string
}

export function configChanges(rawBefore: string, rawAfter: string): ConfigChange[] {
  const before = fieldsOf(rawBefore)
  const after = fieldsOf(rawAfter)
  return [...new Map([...after, ...before])]
    .filter(([id]) => before.get(id)?.value !== after.get(id)?.value)
    .map(([id, { name }]) => ({
      key: sanitize(name, 40),
      before: shownValue(before.get(id)),
      after: shownValue(after.get(id)),
    }))
}

/** A text that is not a JSON object equals only itself. */
export function isSameConfig(first: string, second: string): boolean {
  return first === second || (hasKeys(first) && configChanges(first, second).length === 0)
}

/** Returns a text that is equal for two JSON objects exactly if they are the same config. */
export function canonicalConfig(rawConfig: string): string {
  return JSON.stringify([...fieldsOf(rawConfig)].map(([id, { value }]) => `${id}=${value}`).sort())
}

/** `Backend.VNI: not set → 2` */
export function changeInWords({ key, before, after }: ConfigChange): string {
  return `${key}: ${before ?? 'not set'} → ${after ?? 'not set'}`
}

/** Returns false for a text that is not a JSON object with a key. */
export function hasKeys(rawConfig: string): boolean {
  return fieldsOf(rawConfig).size > 0
}

/** The fields by their names in lower case, which is how they are matched. */
function fieldsOf(text: string): ReadonlyMap<string, ConfigField> {
  // A text that is not JSON has no fields.
  const fields = orNull(() => fieldsIn(parseJson(text), '')) ?? []
  return new Map(fields.map((field) => [field.name.toLowerCase(), field]))
}

function fieldsIn(node: JsonNode, within: string): ConfigField[] {
  if (node.kind !== 'object') return []
  return node.members.flatMap(({ key, value }) => {
    if (value.kind === 'object' && within === '') return fieldsIn(value, `${key}.`)
    return [{ name: within + key, value: JSON.stringify(toPlain(value)) }]
  })
}

/** The name decides whether a value is a secret, such as the PSK of another backend. */
function shownValue(field: ConfigField | undefined): string | null {
  if (field === undefined) return null
  const label = `${field.name.slice(-40)}=`
  return sanitize(maskSecrets(label + field.value.slice(0, 1000)).slice(label.length))
}
