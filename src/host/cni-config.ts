// Reads a file of the CNI directory with keys in any case, as container runtimes and plugins do.
import { goFields } from '../base/go-fields.ts'
import { isJsonObject, type JsonObject, parseJsonObject } from '../base/json-object.ts'

export const DEFAULT_CNI_DIRECTORY = '/etc/cni/net.d'

/** Returns whether runtimes read a file of this name. */
export function isCniConfigName(name: string): boolean {
  return /\.(conf|conflist|json)$/.test(name)
}

/** Returns each plugin with the name of its network. A text that is not strict JSON has none: runtimes refuse it. */
export function pluginsIn(text: string): JsonObject[] {
  const config = parseJsonObject(text)
  const { name, plugins } = goFields(config ?? {}, ['name', 'plugins'])
  return (Array.isArray(plugins) ? plugins : [config])
    .filter(isJsonObject)
    .map((plugin) => ({ ...goFields(plugin, ['type', 'ipam', 'delegate', 'dataDir']), name }))
}
