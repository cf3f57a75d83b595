// The TCP ports on which a member of the store listens on this host, for the check of the firewall.

import { orNull } from '../../base/or-null.ts'
import { readOwnFile } from '../../base/own-file.ts'
import { STORE_DIRECTORY, storePaths } from '../store/etcd/layout.ts'

/** Returns the port for clients; `null` on a host without a member. Every member has this file, also a further one. */
export function readMemberPort(directory = STORE_DIRECTORY): number | null {
  // There may be no such file. A user who may not read it cannot read the firewall either.
  const config = orNull(() => readOwnFile(storePaths(directory).config)) ?? ''
  const port = /^listen-client-urls: .*:(\d+)"$/m.exec(config)?.[1]
  return port === undefined ? null : Number(port)
}
