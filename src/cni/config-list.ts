// A CNI network configuration list (CNI specification 1.1.0, section 1), as far as a container runtime needs it to start pods.
import { isJsonObject, type JsonObject } from '../base/json-object.ts'
import { sanitize } from '../base/text.ts'
import { CNI_VERSIONS } from './protocol.ts'

/** Returns why no pod could start with this list; `null` if it has no such fault. */
export function configListProblem(list: unknown): string | null {
  if (!isJsonObject(list)) return 'it is not a JSON object'
  const { name, cniVersion, plugins } = list
  if (typeof name !== 'string' || !/^[a-z0-9][\w.-]*$/i.test(name)) return '"name" is missing or invalid'
  if (cniVersion !== undefined && !CNI_VERSIONS.includes(cniVersion as string)) {
    return `"cniVersion" is ${sanitize(JSON.stringify(cniVersion))}, not one of ${CNI_VERSIONS.join(', ')}`
  }
  if (!Array.isArray(plugins) || plugins.length === 0) return '"plugins" is missing or empty'
  const untyped = plugins.findIndex((plugin) => typeOf(plugin) === null)
  return untyped < 0 ? null : `"type" of plugin ${untyped + 1} is missing or not the name of a program`
}

/** Returns the programs that a list names: its plugins, and their delegates and IPAM plugins. */
export function programsOf({ plugins }: JsonObject): string[] {
  const configs = (Array.isArray(plugins) ? plugins : []).filter(isJsonObject)
  return configs.flatMap((plugin) => [plugin, plugin.delegate, plugin.ipam]).flatMap((config) => typeOf(config) ?? [])
}

function typeOf(config: unknown): string | null {
  const type = isJsonObject(config) ? config.type : null
  return typeof type === 'string' && /^[^/\0]+$/.test(type) ? type : null
}
