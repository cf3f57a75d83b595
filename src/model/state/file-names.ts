// The files of a state directory by which commands find the daemon. Commands read them without the code that writes them.
import { join } from 'node:path'

/** Name of the local socket in the state directory, unless `--api-socket` sets another path. */
export const API_SOCKET = 'api.sock'
/** Holds the URL of the web page, with its token. */
export const WEB_URL_FILE = 'web-url'
export const STATUS_FILE = 'status.json'
/** Exists while the cloud is known to route the node's subnet to it. */
export const CLOUD_ROUTE_FILE = 'cloud-route'
/** Holds the members of the store of `init`. */
export const STORE_MEMBERS_FILE = 'store-members.json'
/** Holds the last write of the network config that a node with encryption has seen in etcd. */
export const SEEN_CONFIG_FILE = 'seen-config.json'
/** Holds which leases a node has last seen in the store of `init`. */
export const SEEN_LEASES_FILE = 'seen-leases.json'
/** A cache that nothing reads or writes. A state directory may still have it, so `cleanup` and `leave` remove it. */
export const LEASE_CHANGES_FILE = 'lease-changes.json'

/** Holds where the peers of a WireGuard device were last heard from. */
export function endpointsFile(device: string): string {
  return `endpoints-${device}.json`
}

export function apiSocketPath(files: { readonly apiSocket?: string | null; readonly stateDirectory: string }): string {
  return files.apiSocket ?? join(files.stateDirectory, API_SOCKET)
}
