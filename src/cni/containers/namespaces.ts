// Connects network namespaces to the pod network as a container runtime does: with the config that the CNI plugin makes of
// subnet.env, and its delegates `bridge` and `host-local`. The records lie beside subnet.env, so a boot removes them
// together with the namespaces.

import { existsSync, rmSync, statfsSync, statSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { FlanneletteError, usageError } from '../../base/errors.ts'
import type { JsonObject } from '../../base/json-object.ts'
import { fileProblem } from '../../base/own-file.ts'
import { placeholder, sh, step, steps } from '../../base/remedy.ts'
import { sanitize } from '../../base/text.ts'
import { cniPluginPath } from '../../host/cni-config.ts'
import { attempt, commandFailure, run } from '../../host/command.ts'
import { ipFamilies, type LinkInfo, parseIpJson, showJson } from '../../host/ip.ts'
import { installStep } from '../../host/packages.ts'
import { podPortsOf } from '../../host/pod-bridge.ts'
import { findPlugin, runDelegate, withAttachmentLock } from '../delegate.ts'
import { delegateConfig, type SubnetEnv } from '../delegate-config.ts'
import { type Attachment, CniError } from '../protocol.ts'
import { SavedConfigs } from '../saved-configs.ts'
import { readShare, refuseSharedAddresses } from './subnet-share.ts'

const BRIDGE = 'cni-netns'
/** statfs(2): the type of the file system of namespaces. */
const NSFS_MAGIC = 0x6e736673
/** One lock serves all namespaces, because they share the bridge. */
const ALL: Attachment = { containerID: 'all', ifname: BRIDGE }

export interface Connection {
  readonly netns: string
  readonly interface: string
  /** With the lengths of their prefixes. */
  readonly addresses: readonly string[]
  /** The end of the veth pair on the bridge. It disappears with the namespace. */
  readonly hostInterface: string
}

/** The fields that are read of a result of the CNI specification 0.4.0. */
interface AddResult {
  readonly interfaces: readonly { readonly name: string; readonly sandbox?: string }[]
  readonly ips: readonly { readonly address: string }[]
}

/** The config of the delegate; with the namespace during its ADD, and with the connection after it. */
type SavedConfig = JsonObject & { readonly netns?: string; readonly connection?: Connection }

export class AttachedNamespaces {
  readonly #subnetFile: string
  readonly #directory: string
  readonly #saved: SavedConfigs

  constructor(subnetFile: string) {
    this.#subnetFile = subnetFile
    this.#directory = join(dirname(resolve(subnetFile)), 'flannelette-netns')
    this.#saved = new SavedConfigs(join(this.#directory, 'configs'))
  }

  /** Keeps a connection that matches subnet.env, and replaces one that does not. @throws FlanneletteError */
  async attach(name: string, ifname: string): Promise<Connection & { isNew: boolean; ipMasq: boolean }> {
    const netns = pathOf(name)
    const attachment = attachmentIn(netns, ifname)
    const share = readShare(this.#subnetFile, 'lower')
    requirePlugins()
    await refuseSharedAddresses(share, BRIDGE)
    return this.#locked(async (lock) => {
      await this.#refuseBridgeOfOthers()
      const present = this.#read(attachment)
      if (present?.connection !== undefined && isCurrent(present, this.#configOf(share, false)))
        return { ...present.connection, isNew: false, ipMasq: share.ipMasq }
      if (present !== null) await this.#remove(attachment, lock)
      return { ...(await this.#add(netns, attachment, share, lock)), isNew: true, ipMasq: share.ipMasq }
    })
  }

  /** Resolves with the removed connections; with none also for a namespace that is gone. @throws FlanneletteError */
  detach(name: string): Promise<Connection[]> {
    const netns = pathOf(name)
    const id = idOf(netns)
    // The path /proc/PID/ns/net ends with its process, which the namespace may outlive.
    return this.#detach(({ containerID }, connection) =>
      id === null ? connection.netns === netns : containerID === id,
    )
  }

  /** @throws FlanneletteError */
  async detachAll(): Promise<Connection[]> {
    return existsSync(this.#directory) ? this.#detach(() => true) : []
  }

  #detach(isMeant: (attachment: Attachment, connection: Connection) => boolean): Promise<Connection[]> {
    return this.#locked(async (lock) => {
      const removed: Connection[] = []
      for (const attachment of this.#saved.list()) {
        const connection = this.#read(attachment)?.connection
        if (connection === undefined || !isMeant(attachment, connection)) continue
        await this.#remove(attachment, lock)
        removed.push(connection)
      }
      return removed
    })
  }

  /** First releases the addresses of deleted namespaces. The bridge and the records go with the last connection. */
  #locked<T>(operation: (lock: readonly number[]) => Promise<T>): Promise<T> {
    return withAttachmentLock(ALL, async (lock) => {
      try {
        const ports = await portsOfBridge()
        for (const attachment of this.#saved.list()) {
          if (!ports?.includes(this.#read(attachment)?.connection?.hostInterface ?? ''))
            await this.#remove(attachment, lock)
        }
        return await operation(lock)
      } catch (error) {
        if (!(error instanceof CniError)) throw error
        throw new FlanneletteError('host-command', sanitize(error.message, 400), {
          remedy: error.details,
          cause: error,
        })
      } finally {
        await this.#removeIfUnused()
      }
    })
  }

  async #add(netns: string, attachment: Attachment, share: SubnetEnv, lock: readonly number[]): Promise<Connection> {
    const { ifname } = attachment
    // The DEL after a failed ADD would delete an interface of this name, also one that was there before.
    if ((await showIn<LinkInfo>(netns, 'link')).some((link) => link.ifname === ifname))
      throw usageError(`${netns} has an interface ${ifname} already`, 'Choose another name with --interface.')
    const defaultRoutes = await Promise.all(
      ipFamilies().map((family) => showIn(netns, family, 'route', 'show', 'default')),
    )
    const config = this.#configOf(share, defaultRoutes.flat().length === 0)
    this.#saved.write(attachment, { ...config, netns })
    try {
      const { interfaces, ips }: AddResult = JSON.parse(
        await runDelegate(config, variables('ADD', attachment, netns), lock),
      )
      await run(['nsenter', `--net=${netns}`, 'ip', 'link', 'set', 'lo', 'up'])
      const hostInterface = interfaces.find(({ name, sandbox }) => name !== BRIDGE && !sandbox)!.name
      const connection = { netns, interface: ifname, addresses: ips.map(({ address }) => address), hostInterface }
      this.#saved.write(attachment, { ...config, connection })
      return connection
    } catch (error) {
      // If this fails too, the next command repeats it.
      await this.#remove(attachment, lock).catch(() => {})
      throw error
    }
  }

  /** Deletes the veth pair from the side of the host, because the path may have become that of another namespace. */
  async #remove(attachment: Attachment, lock: readonly number[]): Promise<void> {
    const config = this.#read(attachment)
    const port = config?.connection?.hostInterface
    if (port !== undefined && (await portsOfBridge())?.includes(port))
      await attempt(['ip', 'link', 'delete', 'dev', port])
    // After an unfinished ADD only the namespace leads to the pair.
    const netns = config?.netns !== undefined && idOf(config.netns) === attachment.containerID ? config.netns : ''
    if (config !== null) await runDelegate(config, variables('DEL', attachment, netns), lock)
    this.#saved.remove(attachment)
  }

  /** The delegate would replace the address of the bridge, which is the gateway of its namespaces. */
  async #refuseBridgeOfOthers(): Promise<void> {
    if (this.#saved.list().length > 0 || ((await portsOfBridge()) ?? []).length === 0) return
    const message = `the bridge ${BRIDGE} has namespaces that ${this.#directory} does not list`
    const remedy = 'Detach those namespaces first, with the same --subnet-file that attached them.'
    throw new FlanneletteError('device-foreign', message, { remedy })
  }

  async #removeIfUnused(): Promise<void> {
    const ports = await portsOfBridge()
    if (this.#saved.list().length > 0) return
    if (ports?.length === 0) await run(['ip', 'link', 'delete', 'dev', BRIDGE])
    rmSync(this.#directory, { recursive: true, force: true })
  }

  #read(attachment: Attachment): SavedConfig | null {
    return this.#saved.read(attachment) as SavedConfig | null
  }

  /** The delegate would also masquerade packets to the pods of other nodes, so that is left to the daemon. */
  #configOf(share: SubnetEnv, isDefaultGateway: boolean): JsonObject {
    const delegate = { bridge: BRIDGE, isDefaultGateway, forceAddress: true, ipMasq: false }
    return delegateConfig(
      { name: 'addresses', cniVersion: '0.4.0', delegate, ipam: { dataDir: this.#directory } },
      share,
    )
  }
}

function isCurrent(present: JsonObject, wanted: JsonObject): boolean {
  return present.mtu === wanted.mtu && isDeepStrictEqual(present.ipam, wanted.ipam)
}

/** A word without a slash is a name of `ip netns`. */
function pathOf(name: string): string {
  return name.includes('/') ? resolve(name) : join('/run/netns', name)
}

/** Several paths can lead to one namespace, so its inode names it. Returns `null` if the path leads nowhere. */
function idOf(netns: string): string | null {
  return existsSync(netns) ? `netns-${statSync(netns).ino}` : null
}

/** @throws FlanneletteError `usage` */
function attachmentIn(netns: string, ifname: string): Attachment {
  const remedy = steps(
    step('Give a path such as /proc/PID/ns/net, or the name of an existing namespace.', sh`ip netns list`),
    step('Or create a namespace first.', sh`ip netns add ${placeholder('NAME')}`),
  )
  let problem: string | null
  try {
    if (statfsSync(netns).type !== NSFS_MAGIC) problem = 'is not a namespace'
    else problem = idOf(netns) === idOf('/proc/self/ns/net') ? 'is the namespace of this host' : null
  } catch (error) {
    problem =
      (error as NodeJS.ErrnoException).code === 'ENOENT' ? 'does not exist' : `cannot be read: ${fileProblem(error)}`
  }
  if (problem !== null) throw usageError(`${sanitize(netns)} ${problem}`, remedy)
  if (!/^\w[\w.-]{0,14}$/.test(ifname))
    throw usageError(`"${sanitize(ifname)}" is not a name for an interface`, 'Give up to 15 letters and digits.')
  return { containerID: idOf(netns)!, ifname }
}

function variables(command: 'ADD' | 'DEL', { containerID, ifname }: Attachment, netns: string) {
  const own = { CNI_COMMAND: command, CNI_CONTAINERID: containerID, CNI_IFNAME: ifname, CNI_NETNS: netns }
  return { PATH: process.env.PATH, CNI_PATH: cniPluginPath(), ...own }
}

/** @throws FlanneletteError `host-command` */
function requirePlugins(): void {
  try {
    for (const type of ['bridge', 'host-local']) findPlugin(type, { CNI_PATH: cniPluginPath() })
  } catch (cause) {
    const remedy = steps(
      installStep('Install the CNI plugins.', ['containernetworking-plugins']),
      'If they are already installed, name their directory in CNI_PATH.',
    )
    throw new FlanneletteError('host-command', (cause as Error).message, { remedy, cause })
  }
}

/** Resolves with `null` if the bridge does not exist. */
async function portsOfBridge(): Promise<string[] | null> {
  const links = await showJson<LinkInfo>('ip', ['link', 'show'])
  const bridge = links.find(({ ifname }) => ifname === BRIDGE)
  return bridge === undefined ? null : podPortsOf(bridge, links).map(({ ifname }) => ifname)
}

/** @throws FlanneletteError `usage` for a namespace of another kind, `not-permitted` */
async function showIn<T>(netns: string, ...args: string[]): Promise<T[]> {
  const argv = ['nsenter', `--net=${netns}`, 'ip', '-json', ...args]
  const result = await attempt(argv)
  if (result.exitCode === 0) return parseIpJson<T>(result.stdout.trim() || '[]')
  if (/^nsenter: .*Invalid argument/.test(result.stderr))
    throw usageError(`${netns} is not a network namespace`, 'Give a path such as /proc/PID/ns/net.')
  throw commandFailure(argv, result)
}
