// This daemon's record in the registry: its number, which is part of the names of its firewall chains, and its claims
// to files, network resources and identities. A daemon that would share one of these with a running daemon is refused
// at its start.
//
// Instance 1 gives its chains and tables flannel's names; instance 2 uses `FLANNEL-POSTRTG-2`, `flannel-ipv4-2` and so on. The
// names are not derived from the pod network, because they would then differ from flannel's even on a host with a single
// daemon. Two daemons cannot share a UDP port, because `SO_REUSEPORT` would divide the datagrams between them.

import { closeSync, fstatSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { formatPrefix, overlaps, parseIpPrefix } from '../../dataplane/index.ts'
import { FlanneletteError, inOneLine } from '../base/errors.ts'
import { openLocked } from '../base/file-lock.ts'
import type { Log } from '../base/log.ts'
import { ForeignFileError, isForeignFile, removeOwnFile } from '../base/own-file.ts'
import type { Remedy } from '../base/remedy.ts'
import { SharedDescriptors } from '../base/shared-descriptors.ts'
import { shellWord, withPort } from '../base/text.ts'
import { networkNamespaceOf } from '../host/process.ts'
import {
  CHECK_TIMEOUT_MS,
  holdGuard,
  type Identity,
  type Instance,
  type InstanceFiles,
  listInstances,
  type NetworkResources,
  numberOfRecord,
  RECORD_MODE,
  REGISTRY_DIRECTORY,
  readRecords,
  recordPath,
  writeRecord,
} from '../model/instances/registry.ts'

/** More than the number of daemons on any host. */
const MAX_INSTANCES = 32
/** Longest wait, milliseconds, for a daemon that is stopping. */
const IDENTITY_TIMEOUT_MS = 2000
const IDENTITY_RETRY_MS = 50

export class OwnInstance {
  readonly #files: InstanceFiles
  readonly #log: Log
  readonly #directory: string
  #number = 1
  /** The locked record; `null` without one. */
  #fd: number | null = null
  /** The record belongs to the daemon that this one is about to replace, and is not written. */
  #isInherited = false
  #resources: NetworkResources | null = null
  /**
   * Identities are kept until the end: a failed move to another address is tried again, and a later move may return to
   * an old address.
   */
  readonly #identities: Identity[] = []

  constructor(
    files: Partial<InstanceFiles> & Pick<InstanceFiles, 'stateDirectory' | 'subnetFile'>,
    log: Log,
    directory = REGISTRY_DIRECTORY,
  ) {
    const { stateDirectory, subnetFile, dockerOptsFile = null, apiSocket = null } = files
    this.#files = {
      stateDirectory: resolve(stateDirectory),
      subnetFile: resolve(subnetFile),
      dockerOptsFile: dockerOptsFile === null ? null : resolve(dockerOptsFile),
      apiSocket: apiSocket === null ? null : resolve(apiSocket),
    }
    this.#log = log
    this.#directory = directory
  }

  /** 1 for the only daemon of a host. */
  get number(): number {
    return this.#number
  }

  /** True if other daemons can see this daemon's record. */
  get isRegistered(): boolean {
    return this.#fd !== null
  }

  /**
   * Takes the predecessor's number, else the smallest free one, until the process ends. If the registry cannot be
   * written, a warning is logged and the daemon runs as if it were alone.
   * @throws FlanneletteError `device-busy` when another daemon has one of the files
   */
  async register(shared = new SharedDescriptors()): Promise<void> {
    const [inherited] = shared.take('instance record')
    shared.offer('instance record', () => (this.#fd === null ? [] : [this.#fd]))
    if (inherited !== undefined) return this.#inherit(inherited)
    await this.#guarded(async () => {
      const running = await listInstances(this.#directory, true)
      for (const other of running) refuseSharedFile(this.#files, other)
      const taken = new Set(running.map(({ number }) => number))
      for (let number = 1; number <= MAX_INSTANCES && this.#fd === null; number++) {
        if (taken.has(number) || isForeignFile(recordPath(this.#directory, number))) continue
        this.#fd = await openLocked(recordPath(this.#directory, number), CHECK_TIMEOUT_MS, RECORD_MODE)
        if (this.#fd !== null) this.#number = number
      }
      if (this.#fd === null) throw new Error(`all ${MAX_INSTANCES} numbers are taken`)
      this.#write()
      if (running.length === 0) return
      this.#log.info(
        'daemon-beside',
        `${running.length + 1} daemons run on this host: this one is instance ${this.#number}`,
      )
    })
  }

  async #inherit(fd: number): Promise<void> {
    this.#fd = fd
    this.#number = numberOfRecord(fd)
    this.#isInherited = true
    for (const other of await this.others()) refuseSharedFile(this.#files, other)
  }

  /** Writes an inherited record, once this process is the node's daemon. */
  async takeOver(): Promise<void> {
    if (!this.#isInherited) return
    this.#isInherited = false
    await this.#guarded(async () => {
      await this.#lockRecordHere()
      this.#write()
    })
  }

  /** A predecessor in another container may have another registry. Its lock then does not show this daemon in this one. */
  async #lockRecordHere(): Promise<void> {
    if (this.#fd === null) return
    const path = recordPath(this.#directory, this.#number)
    const inherited = fstatSync(this.#fd)
    const here = statSync(path, { throwIfNoEntry: false })
    if (here?.ino === inherited.ino && here.dev === inherited.dev) return
    const fd = await openLocked(path, CHECK_TIMEOUT_MS, RECORD_MODE)
    if (fd === null) throw new Error(`another process has locked ${path}`)
    closeSync(this.#fd)
    this.#fd = fd
  }

  /**
   * Records the network resources of the host that this daemon uses, in place of its earlier record.
   * @throws FlanneletteError `device-busy`, `port-busy`, `network-overlap` when another daemon uses one of them
   */
  async claimResources(resources: NetworkResources): Promise<void> {
    if (this.#fd === null) return
    await this.#guarded(async () => {
      for (const other of await this.others()) refuseSharedResource(resources, other)
      this.#resources = resources
      this.#write()
    })
  }

  /**
   * Records a public address in a store. A second daemon with the same address (and another state directory, VNI and
   * port, so that nothing else collides) would take the lease of the first.
   * @throws FlanneletteError `device-busy` when another daemon of this host has it, in any network namespace
   */
  async claimIdentity(identity: Identity, timeoutMs = IDENTITY_TIMEOUT_MS): Promise<void> {
    if (this.#identities.some((own) => isSame(own, identity))) return
    const deadline = performance.now() + timeoutMs
    for (;;) {
      const holder = await this.#tryIdentity(identity)
      if (holder === null) return
      if (performance.now() >= deadline) {
        const who = `another daemon on this host (pid ${holder.pid})`
        throw new FlanneletteError('device-busy', `${who} has the address ${identity.publicIp} in ${identity.store}`, {
          remedy: 'Stop the other daemon first, or give this daemon a different address with --public-ip.',
        })
      }
      await pause(IDENTITY_RETRY_MS)
    }
  }

  /** Returns the instance that has the identity; `null` once this daemon has it. */
  async #tryIdentity(identity: Identity): Promise<Instance | null> {
    if (this.#fd === null) return null
    let holder: Instance | undefined
    await this.#guarded(async () => {
      const others = (await readRecords(this.#directory)).filter((record) => !this.#isOwn(record))
      holder = others.find(({ identities }) => identities.some((claimed) => isSame(claimed, identity)))
      if (holder !== undefined) return
      this.#identities.push(identity)
      this.#write()
    })
    return holder ?? null
  }

  /** Returns the other daemons of this network namespace. */
  async others(): Promise<readonly Instance[]> {
    const all = await listInstances(this.#directory)
    return all.filter((instance) => !this.#isOwn(instance))
  }

  #isOwn({ namespace, number }: Instance): boolean {
    return this.#fd !== null && number === this.#number && namespace === networkNamespaceOf('self')
  }

  /** Releases the number and all claims. */
  unregister(): void {
    if (this.#fd === null) return
    removeOwnFile(recordPath(this.#directory, this.#number)) // while no other process can have locked it
    closeSync(this.#fd)
    this.#fd = null
  }

  async #guarded(work: () => Promise<void>): Promise<void> {
    let release: (() => void) | null = null
    try {
      release = await holdGuard(this.#directory)
      await work()
    } catch (error) {
      if (error instanceof FlanneletteError && !(error instanceof ForeignFileError)) throw error
      const why = inOneLine(error)
      this.#log.warn('registry-unwritable', `cannot check for conflicts with other daemons on this host: ${why}`)
    } finally {
      release?.()
    }
  }

  #write(): void {
    if (this.#isInherited) return
    writeRecord(this.#directory, this.#number, {
      pid: process.pid,
      ...this.#files,
      resources: this.#resources,
      identities: this.#identities,
    })
  }
}

function isSame(one: Identity, other: Identity): boolean {
  return one.publicIp === other.publicIp && one.store === other.store
}

function refuseSharedFile(files: InstanceFiles, other: Instance): void {
  const refuse = (name: 'subnetFile' | 'dockerOptsFile' | 'apiSocket', flag: string) => {
    if (files[name] === null || files[name] !== other[name]) return
    throw busy('device-busy', `${files[name]} is written by`, other, `Give each daemon its own file with ${flag}.`)
  }
  refuse('subnetFile', '--subnet-file')
  refuse('dockerOptsFile', '--docker-opts-file')
  refuse('apiSocket', '--api-socket')
}

function refuseSharedResource({ devices, networks, tunnel }: NetworkResources, other: Instance): void {
  const { resources } = other
  if (resources === null) return
  const device = devices.find((name) => resources.devices.includes(name))
  if (device !== undefined) {
    throw busy('device-busy', `${device} is used by`, other, 'Give each network its own Backend.VNI.')
  }
  const shared = sharedAddress(tunnel, resources.tunnel)
  if (shared !== null) {
    const what = `UDP ${shared} is used by`
    throw busy('port-busy', what, other, 'Give each network its own Backend.Port.')
  }
  for (const text of networks) {
    const network = parseIpPrefix(text)
    const hit = resources.networks
      .map(parseIpPrefix)
      .find((prefix) => prefix !== null && network !== null && overlaps(prefix, network))
    if (hit == null) continue
    const isSameNetwork = formatPrefix(hit) === text
    const what = `the pod network ${text} ${isSameNetwork ? 'is used by' : `overlaps ${formatPrefix(hit)} of`}`
    const remedy = isSameNetwork
      ? 'Stop one of the two daemons. A host needs only one daemon for each network.'
      : 'Set Network or IPv6Network in one of the two network configs to a range that does not overlap.'
    throw busy('network-overlap', what, other, remedy)
  }
}

/** Returns the address and port that both use; `null` for none, and for two kernel devices, which may share a port. */
function sharedAddress(one: NetworkResources['tunnel'], other: NetworkResources['tunnel']): string | null {
  if (one === null || other === null || one.port !== other.port) return null
  if (one.dataplane === 'kernel' && other.dataplane === 'kernel') return null
  const address = one.addresses.find((text) => other.addresses.includes(text))
  return address === undefined ? null : withPort(address, one.port)
}

function busy(code: 'device-busy' | 'port-busy' | 'network-overlap', what: string, other: Instance, remedy: Remedy) {
  const who = `another daemon on this host (pid ${other.pid}, --state-dir ${shellWord(other.stateDirectory)})`
  return new FlanneletteError(code, `${what} ${who}`, { remedy })
}
