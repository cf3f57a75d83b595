// The flags that a successor must share with the running daemon: they name its files, or have configured descriptors and
// devices that both daemons use at the same time. Other flags may change in a takeover.

import { resolve } from 'node:path'
import type { RunOptions } from '../../config/options.ts'
import { networkNamespaceOf } from '../../host/process.ts'
import { apiSocketPath } from '../../model/state/file-names.ts'
import type { Invariants } from '../node/inherited-node.ts'

export function fixedFlags(options: RunOptions): Invariants {
  const { stateDirectory, subnetFile, userspace, udpChecksum } = options
  return {
    'network namespace': networkNamespaceOf('self'),
    '--state-dir': resolve(stateDirectory),
    '--subnet-file': resolve(subnetFile),
    '--api-socket': resolve(apiSocketPath(options)),
    '--driver': userspace.driver,
    '--workers': String(userspace.workers),
    '--source-ports': String(userspace.sourcePorts),
    '--tun-offload': userspace.tunOffload ? 'on' : 'off',
    '--outer-df': userspace.outerDf,
    '--udp-checksum': udpChecksum ? 'on' : 'off',
  }
}
