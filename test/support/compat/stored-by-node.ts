// The checks that this build opens what a node of version 0.3.0 or later has stored beside its state, and what `attach` and
// `podman-network` have stored.
import { chmodSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { formatAddress, type Ipv4Prefix } from '../../../dataplane/index.ts'
import { podmanRules } from '../../../src/cni/containers/podman-rules.ts'
import { readShare } from '../../../src/cni/containers/subnet-share.ts'
import { SavedConfigs } from '../../../src/cni/saved-configs.ts'
import { RouteRecord } from '../../../src/daemon/backend/cloud/route-record.ts'
import { KeyFile } from '../../../src/daemon/backend/wireguard/key-file.ts'
import { ReadyFile } from '../../../src/daemon/supervisor/ready-file.ts'
import { hasNetwork, PODMAN } from '../../../src/host/container-engine.ts'
import { vpcRouteTo, vpcTables } from '../../../src/lab/cloud/vpc.ts'
import { readLabStateFile } from '../../../src/lab/lab-state.ts'
import { publicKeyOf } from '../../../src/model/lease/wireguard-lease.ts'
import { StateDirectory } from '../../../src/model/state/state-directory.ts'
import { claimsIn, SupervisorClaims } from '../../../src/model/state/supervisor-claims.ts'
import { RecordingLog } from '../host/recording-log.ts'
import type { FormatCheck } from './format-check.ts'

export const NODE_CHECKS = {
  'WireGuard key': (_, directory) => {
    const log = new RecordingLog()
    const path = join(directory, 'wgkey')
    chmodSync(path, 0o400)
    const { lease } = new StateDirectory(directory, log).readLease()!
    expect(new KeyFile(path, log).keys.publicKey).toBe(publicKeyOf(lease))
    expect(log.lines).toEqual([])
  },
  'supervisor claims': async (files, directory) => {
    const claims = new SupervisorClaims(directory, 'new-pod')
    await claims.claim()
    claims.release()
    expect(claimsIn(directory)).toMatchObject([
      { rank: 2, name: 'new-pod' },
      { rank: 1, name: 'old-pod' },
    ])
    const ready = join(directory, 'ready')
    new ReadyFile(ready, expect.unreachable).set(true)
    expect(readFileSync(ready, 'utf8')).toBe(files.ready)
  },
  'cloud route': (files, directory) => {
    const log = new RecordingLog()
    const { lease } = new StateDirectory(directory, log).readLease()!
    const subnet = lease.tunnels[0].subnet as Ipv4Prefix
    const address = formatAddress(lease.attributes.publicIp)
    expect(new RouteRecord(directory, log).has({ subnet, address })).toBe(true)
    expect(readLabStateFile(join(directory, 'state.json'))).toEqual(JSON.parse(files['state.json']!))
    const vpc = JSON.parse(files['cloud.json']!)
    const route = vpcRouteTo(vpc, vpcTables(vpc)[0]!, formatAddress(subnet.address))
    expect(route).toMatchObject({ target: 'host1' })
  },
  'attached namespaces': (files, directory) => {
    const configs = new SavedConfigs(join(directory, 'flannelette-netns/configs'))
    const [attachment, ...others] = configs.list()
    expect(others).toEqual([])
    const config = configs.read(attachment!)
    expect(config).toEqual(JSON.parse(files[`flannelette-netns/configs/${attachment!.containerID}`]!))
    expect(config).toMatchObject({ connection: { netns: '/run/netns/blue', interface: attachment!.ifname } })
  },
  'Podman network': (files, directory) => {
    expect(hasNetwork(PODMAN, directory)).toBe(true)
    // A script with other names would leave the release's tables behind.
    const tablesIn = (script: string) => script.match(/^(?:delete )?table \S+ \S+/gm)!
    const rules = podmanRules(readShare(join(directory, 'subnet.env'), 'upper'))
    expect(tablesIn(rules)).toEqual(expect.arrayContaining(tablesIn(files['podman.nft']!)))
  },
} satisfies Record<string, FormatCheck>
