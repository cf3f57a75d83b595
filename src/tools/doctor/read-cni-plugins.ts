// Finds the CNI plugins that a node lacks. A runtime calls a node ready when it has a config, and looks for the plugins only
// when it starts a pod.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { goFields } from '../../base/go-fields.ts'
import { isJsonObject } from '../../base/json-object.ts'
import { kindAt } from '../../base/own-file.ts'
import { cniPluginPath, isFlannelPlugin, pluginsIn } from '../../host/cni-config.ts'
import type { CniPlugins } from './facts.ts'

/**
 * The runtime's own settings are out of reach, so the directories that hold flannel's plugin count as the runtime's. Returns
 * `null` if there is none, or if the config does not use that plugin.
 */
export function readCniPlugins(config: string, environment: NodeJS.ProcessEnv = process.env): CniPlugins | null {
  const plugins = pluginsIn(config)
  const flannel = plugins.find(({ type }) => isFlannelPlugin(type))
  if (flannel === undefined) return null
  // The daemon's pod has only the runtime's directory, whose links may lead to folders that only the host has.
  const isInPod = environment.POD_NAME !== undefined
  const has = (directory: string, name: string): boolean =>
    isInPod ? kindAt(join(directory, name)) !== null : existsSync(join(directory, name))
  const directories = cniPluginPath(environment)
    .split(':')
    .filter((directory) => (isInPod ? existsSync(directory) : has(directory, String(flannel.type))))
  if (directories.length === 0) return null
  const needed = new Set([
    ...plugins.flatMap((plugin) => typeIn(plugin) ?? []),
    typeIn(flannel.delegate) ?? 'bridge',
    typeIn(flannel.ipam) ?? 'host-local',
    // containerd runs this one for every pod, although no config names it.
    'loopback',
  ])
  return { directories, missing: [...needed].filter((name) => !directories.some((directory) => has(directory, name))) }
}

function typeIn(config: unknown): string | undefined {
  const { type } = goFields(isJsonObject(config) ? config : {}, ['type'])
  return typeof type === 'string' ? type : undefined
}
