// What podman-network says when nft refuses its rules.

import { readdirSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { setUpPodmanNetwork } from '../../../../src/cni/containers/podman-network.ts'
import { SUBNET_FILE } from '../../../support/commands/doctor-facts.ts'
import { remedyMatching } from '../../../support/commands/remedy-steps.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { temporaryPath } from '../../../support/host/this-process.ts'

const OTHER_WAYS = /docker-network.*CONFIG_NF_TABLES.*CONFIG_NFT_NAT/

test.for([
  ['Unable to initialize Netlink socket: Protocol not supported', 'host-command', OTHER_WAYS],
  ['Error: Could not process rule: No such file or directory', 'host-command', OTHER_WAYS],
  ['netlink: Error: cache initialization failed: Operation not permitted', 'not-permitted', /as root/],
] as const)('"%s" gets its remedy before any change', async ([complaint, code, remedy]) => {
  const programs = temporaryPath('/usr/bin:/bin')
  writeFileSync(`${programs}/nft`, `#!/bin/sh\ncat >/dev/null\necho '${complaint}' >&2\nexit 1\n`, { mode: 0o755 })
  writeFileSync(`${programs}/podman`, '#!/bin/sh\nexit 125\n', { mode: 0o755 })
  const host = { subnetFile: `${temporaryDirectory()}/subnet.env`, stateDirectory: temporaryDirectory() }
  writeFileSync(host.subnetFile, SUBNET_FILE)
  await expect(setUpPodmanNetwork(host)).rejects.toMatchObject({ code, remedy: remedyMatching(remedy) })
  expect(readdirSync(host.stateDirectory)).toEqual([])
})
