// Reads a file of the CNI directory with keys in any case, as container runtimes and plugins do.
import { goFields } from '../base/go-fields.ts'
import { isJsonObject, type JsonObject, parseJsonObject } from '../base/json-object.ts'

export const DEFAULT_CNI_DIRECTORY = '/etc/cni/net.d'

/** Returns the directories that may hold CNI plugins, separated by colons. */
export function cniPluginPath({ CNI_PATH }: NodeJS.ProcessEnv = process.env): string {
  return CNI_PATH || '/opt/cni/bin:/usr/lib/cni:/usr/libexec/cni'
}

export function isFlannelPlugin(type: unknown): boolean {
  return type === 'flannel' || type === 'flannelette-cni'
}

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
