// The config that each attachment's delegate got, kept from before its ADD until its DEL has succeeded. The file of `eth0`
// has the path and the content that flannel's plugin gives it, so that either plugin deletes the pods of the other.
import { closeSync, existsSync, fsyncSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { dirname, normalize } from 'node:path'
import { isDirectory, makeDirectory } from '../base/directories.ts'
import { type JsonObject, parseJsonObject } from '../base/json-object.ts'
import { orNull } from '../base/or-null.ts'
import { fileProblem, openOwnFile, readOwnFile, removeOwnFile } from '../base/own-file.ts'
import { formatDelegateConfig } from './delegate-config.ts'
import { type Attachment, CNI_CODE, CniError } from './protocol.ts'

export const DEFAULT_DATA_DIRECTORY = '/var/lib/cni/flannel'
export const USUAL_INTERFACE = 'eth0'

export class SavedConfigs {
  readonly #directory: string

  constructor(directory: string) {
    this.#directory = directory
  }

  /** Writes in place: a killed plugin leaves no temporary file, and `read` tolerates a part. @throws CniError */
  write(attachment: Attachment, config: JsonObject): void {
    const path = this.#pathOf(attachment)
    try {
      this.#makeDirectory()
      const fd = openOwnFile(path, 'overwrite', 0o600)
      try {
        writeFileSync(fd, formatDelegateConfig(config))
        fsyncSync(fd)
      } finally {
        closeSync(fd)
      }
    } catch (error) {
      throw new CniError(
        CNI_CODE.ioFailure,
        `cannot write ${path}: ${fileProblem(error)}`,
        'Check the disk, or set "dataDir".',
      )
    }
  }

  /** Returns `null` if the file is missing, empty, cut off or past its limit. */
  read(attachment: Attachment): JsonObject | null {
    const config = orNull(() => parseJsonObject(readOwnFile(this.#pathOf(attachment), 'cniData')))
    return typeof config?.type === 'string' ? config : null
  }

  /** As with flannel's plugin, a file that stays on a read-only disk does not keep a pod from being deleted. */
  remove(attachment: Attachment): void {
    try {
      removeOwnFile(this.#pathOf(attachment))
    } catch {
      // A later GC removes it.
    }
  }

  list(): Attachment[] {
    return (existsSync(this.#directory) ? readdirSync(this.#directory) : []).map((name) => {
      const [, containerID = name, ifname = USUAL_INTERFACE] = /^([^@]+)@(.+)$/.exec(name) ?? []
      return { containerID, ifname }
    })
  }

  filesOf(network: unknown): string[] {
    const isOfNetwork = (attachment: Attachment) => {
      const config = this.read(attachment)
      return config !== null && config.name === network
    }
    return this.list()
      .filter(isOfNetwork)
      .map((attachment) => normalize(this.#pathOf(attachment)))
  }

  #makeDirectory(): void {
    makeDirectory(dirname(this.#directory))
    try {
      mkdirSync(this.#directory, { mode: 0o700 })
    } catch (error) {
      if (!isDirectory(this.#directory)) throw error
    }
  }

  #pathOf({ containerID, ifname }: Attachment): string {
    return `${this.#directory}/${containerID}${ifname === USUAL_INTERFACE ? '' : `@${ifname}`}`
  }
}
