// The TCP ports on which a member of the store listens on this host, for the check of the firewall.
import { readOwnFile } from '../base/own-file.ts'
import { STORE_DIRECTORY, storePaths } from './store/layout.ts'

/** Returns the port for clients; `null` on a host without a member. Every member has this file, also a further one. */
export function readMemberPort(directory = STORE_DIRECTORY): number | null {
  try {
    const port = /^listen-client-urls: .*:(\d+)"$/m.exec(readOwnFile(storePaths(directory).config))?.[1]
    return port === undefined ? null : Number(port)
  } catch {
    // There is no such file, or this user may not read it, nor the firewall.
    return null
  }
}
