// Reads the CNI configs of a node, the plugins that they need, and the addresses that host-local has reserved. A runtime calls
// a node ready when it has a config, and looks for the plugins only when it starts a pod.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { goFields } from '../../base/go-fields.ts'
import { isJsonObject } from '../../base/json-object.ts'
import { orNull } from '../../base/or-null.ts'
import { kindAt, readRegularFile } from '../../base/own-file.ts'
import { cniPluginPath, isCniConfigName, isFlannelPlugin, pluginsIn } from '../../host/cni-config.ts'
import { bridgeOf, HOST_LOCAL_DIRECTORY, namesIn, reservationFolder } from '../../host/reservations.ts'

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

export interface ReservationFolder {
  readonly path: string
  readonly names: readonly string[]
  /** False if the delegate attaches its pods to no bridge, so that they cannot be counted. */
  readonly usesBridge: boolean
}

/** @throws Error of readdir(3) for a folder of reservations */
export function readReservations(cniDirectory: string, standard = HOST_LOCAL_DIRECTORY): ReservationFolder[] {
  const usesBridge = new Map(namesIn(standard).map((name) => [join(standard, name), true]))
  for (const file of namesIn(cniDirectory).filter(isCniConfigName)) {
    // The check `cni-order` reports a config that cannot be read.
    const text = orNull(() => readRegularFile(join(cniDirectory, file), 'cniInput')) ?? ''
    for (const { name, type, ipam, delegate } of pluginsIn(text)) {
      const path = isFlannelPlugin(type) ? reservationFolder(String(name), ipam) : null
      if (path !== null) usesBridge.set(path, bridgeOf(isJsonObject(delegate) ? delegate : {}) !== null)
    }
  }
  return [...usesBridge].map(([path, bridged]) => ({ path, names: namesIn(path), usesBridge: bridged }))
}

export interface CniPlugins {
  /** Where the container runtime is taken to look for plugins. */
  readonly directories: readonly string[]
  readonly missing: readonly string[]
}
