// The bridges that Podman and the CNI plugin create for their first container. Their configs name them before they exist.
import { join } from 'node:path'
import { isJsonObject, parseJsonObject } from '../base/json-object.ts'
import { orNull } from '../base/or-null.ts'
import { readRegularFile } from '../base/own-file.ts'
import { DEFAULT_CNI_DIRECTORY, isCniConfigName, pluginsIn } from './cni-config.ts'
import type { ConfiguredBridge } from './pod-bridge.ts'
import { bridgeOf, namesIn } from './reservations.ts'

/** `network_config_dir` of containers.conf(5), for netavark. A call of Podman would take seconds after a boot. */
const PODMAN_DIRECTORY = '/etc/containers/networks'

/** Leaves out a config that cannot be read: its bridge is still found once it exists. */
export function readConfiguredBridges(
  cniDirectory: string = DEFAULT_CNI_DIRECTORY,
  podmanDirectory: string = PODMAN_DIRECTORY,
): ConfiguredBridge[] {
  return [...configsIn(podmanDirectory).flatMap(podmanBridges), ...configsIn(cniDirectory).flatMap(cniBridges)]
}

function configsIn(directory: string): string[] {
  const names = orNull(() => namesIn(directory)) ?? []
  return names
    .filter(isCniConfigName)
    .map((name) => orNull(() => readRegularFile(join(directory, name), 'cniInput')) ?? '')
}

function podmanBridges(config: string): ConfiguredBridge[] {
  const { driver, network_interface: name, subnets, dns_enabled: hasDns } = parseJsonObject(config) ?? {}
  if (driver !== 'bridge' || typeof name !== 'string' || !Array.isArray(subnets)) return []
  return subnets.filter(isJsonObject).map(({ subnet, gateway }) => ({
    name,
    subnet: String(subnet),
    nameServer: hasDns === true && typeof gateway === 'string' ? gateway : undefined,
  }))
}

function cniBridges(config: string): ConfiguredBridge[] {
  return pluginsIn(config)
    .filter(({ type }) => type === 'flannel' || type === 'flannelette-cni')
    .flatMap(({ delegate }) => bridgeOf(isJsonObject(delegate) ? delegate : {}) ?? [])
    .map((name) => ({ name }))
}
