// The name servers that a container without `dns:` would ask. They are read for each query, so no change can be missed.
import { readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { parseJsonObject } from '../base/json-object.ts'
import { orNull } from '../base/or-null.ts'
import type { EngineResolver } from './engine-resolver.ts'

/** Docker gives a server 4 s and Podman 5 s. Within that time the third server must get its turn. */
const FAILOVER_MS = 3000

export interface HostServers {
  /** In the order in which they are asked. */
  readonly addresses: readonly string[]
  /** Time after which a silent server no longer delays the next one. */
  readonly patienceMs: number
  readonly doubtsUnknownNames?: boolean
  /** The address from which they are asked; default: the one that the route gives. */
  readonly source?: string
}

export function readHostServers(ownAddress: string, { isDocker, doubtsUnknownNames }: EngineResolver): HostServers {
  const read = (path: string) => orNull(() => readFileSync(path, 'utf8')) ?? ''
  const dockerConfig = isDocker ? read('/etc/docker/daemon.json') : ''
  return { ...hostServersOf(read('/etc/resolv.conf'), dockerConfig, ownAddress), doubtsUnknownNames }
}

/** A host may use this node's name server itself, which must not get its own queries back. */
function hostServersOf(resolvConf: string, dockerConfig: string, ownAddress: string): HostServers {
  const isUsable = (address: unknown) => typeof address === 'string' && isIP(address) !== 0 && address !== ownAddress
  const dns = parseJsonObject(dockerConfig)?.dns
  const ofDocker: string[] = Array.isArray(dns) && dns.every(isUsable) ? dns : []
  const ofHost = [...resolvConf.matchAll(/^nameserver[ \t]+([^\s#;]+)/gm)]
    .map(([, address]) => address!)
    .filter(isUsable)
  // resolv.conf(5): without a server, the resolver asks this machine.
  const addresses = [ofDocker, ofHost].find((list) => list.length > 0) ?? ['127.0.0.1']
  const timeoutSeconds = Number(/^options\b.*\btimeout:([1-9]\d*)/m.exec(resolvConf)?.[1] ?? Number.POSITIVE_INFINITY)
  return {
    addresses,
    patienceMs: Math.min(addresses.length > 2 ? FAILOVER_MS / 2 : FAILOVER_MS, 1000 * timeoutSeconds),
  }
}
