// Keeps the WireGuard key of a node on disk. The daemon's default is flannel's, in /run: after a boot the node would have
// a new key, which peers cannot learn while the store is away.
import { join } from 'node:path'
import { kindAt, readOwnFile } from '../../base/own-file.ts'
import { keyFileOf } from '../../config/wireguard-options.ts'
import type { NodeOptions } from './node-options.ts'

const KEY_MODE = 0o400

export function keyFileIn(stateDirectory: string): string {
  return join(stateDirectory, 'wgkey')
}

/**
 * Names the file for every backend, because the backend may change later; the daemon creates it when it needs a key.
 * A node that has a key keeps it, and a file that the operator has named stays in use.
 */
export function keepKeyOnDisk(options: NodeOptions, putFile: (path: string, text: string, mode: number) => void): void {
  const { wireguard, subnetFile, stateDirectory } = options.run
  if (wireguard.keyFile !== null || options.start.variables.WIREGUARD_KEY_FILE) return
  const onDisk = keyFileIn(stateDirectory)
  const inUse = keyFileOf(subnetFile)
  if (kindAt(inUse) === 'regular file') putFile(onDisk, readOwnFile(inUse, 'secret'), KEY_MODE)
  options.set({ 'wireguard-key-file': onDisk })
}
