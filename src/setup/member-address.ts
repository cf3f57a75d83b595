// The address of this host's member of the store. The member keeps it while the host has it, and else takes the new address of
// the same interface. That is the node's interface, unless the file `interface` in the store's directory names another.
import { existsSync } from 'node:fs'
import { isIP } from 'node:net'
import { formatAddress } from '../../dataplane/index.ts'
import { silentLog } from '../base/log.ts'
import { readOwnFile, removeOwnFile } from '../base/own-file.ts'
import type { RunOptions } from '../config/options.ts'
import type { LastUnderlay } from '../host/underlay/attachment.ts'
import type { UnderlayInterface } from '../host/underlay/choice.ts'
import { interfaceWith } from '../host/underlay/own-address.ts'
import { selectUnderlay } from '../host/underlay/select.ts'
import { lastUnderlay, StateDirectory } from '../model/state/state-directory.ts'
import { setupError } from './record.ts'
import { writePrivateFile } from './store/layout.ts'

/** Resolves with the address that the member in `directory` should have. @throws FlanneletteError while its link is down */
export async function wantedAddress(present: string, directory: string, options: RunOptions): Promise<string> {
  if (isIP(present) === 0) return present // a name is the operator's to keep right
  const path = `${directory}/interface`
  const holder = interfaceWith(present)
  if (holder !== undefined) {
    recordInterface(path, holder, options)
    return present
  }
  const families = isIP(present) === 4 ? 'ipv4' : 'ipv6'
  const own = readInterface(path)
  if (own === null && options.publicIp !== undefined) return formatAddress(options.publicIp)
  if (own === null) return formatAddress((await selectNodeUnderlay(options, families)).addresses[0])
  const request = { families, podPrefixes: [], previous: [] } as const
  const underlay = await selectUnderlay({ ifaces: [own], ifaceRegexes: [] }, request).catch((cause: Error) => {
    throw setupError(
      cause.message,
      `bring ${own} up; to move the store to the node's interface instead, remove ${path}`,
    )
  })
  return formatAddress(underlay.addresses[0])
}

/** Selects the interface of this host's node, which no route moves to another network. @throws as `selectUnderlay` */
export function selectNodeUnderlay(options: RunOptions, families: 'ipv4' | 'ipv6'): Promise<UnderlayInterface> {
  return selectUnderlay(options, { families, podPrefixes: [], previous: [], last: readLastUnderlay(options) })
}

function readLastUnderlay({ stateDirectory }: RunOptions): LastUnderlay | undefined {
  const persisted = new StateDirectory(stateDirectory, silentLog).readLease()
  return persisted === null ? undefined : lastUnderlay(persisted)
}

function recordInterface(path: string, holder: string, options: RunOptions): void {
  const last = readLastUnderlay(options)
  const ofNode = last && interfaceWith(formatAddress(last.address))
  if (ofNode === undefined) return // the node has yet to start, or to follow a new address
  if (holder === ofNode) removeOwnFile(path)
  else if (holder !== readInterface(path)) writePrivateFile(path, `${holder}\n`)
}

function readInterface(path: string): string | null {
  return existsSync(path) ? readOwnFile(path).trim() : null
}
