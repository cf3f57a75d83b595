// The checks that this build opens what a node has stored beside its lease, and what `attach` and `podman-network` have stored.
import { chmodSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { formatAddress, formatPrefix, type Ipv4Prefix, parseIpPrefix } from '../../../dataplane/index.ts'
import { stepsOf } from '../../../src/base/remedy.ts'
import { withSteps } from '../../../src/base/remedy-json.ts'
import { needsFixedRange } from '../../../src/cni/containers/address-ranges.ts'
import { podmanRules } from '../../../src/cni/containers/podman-rules.ts'
import { readShare } from '../../../src/cni/containers/subnet-share.ts'
import { SavedConfigs } from '../../../src/cni/saved-configs.ts'
import { RouteRecord } from '../../../src/daemon/backend/cloud/route-record.ts'
import { KeyFile } from '../../../src/daemon/backend/wireguard/key-file.ts'
import { EndpointsFile } from '../../../src/daemon/backend/wireguard/known-endpoints.ts'
import { BOOT_FILES, hasBootRules, saveBootFiles } from '../../../src/daemon/state/boot-files.ts'
import { readBusyPort } from '../../../src/daemon/state/busy-port.ts'
import { claimsIn, SupervisorClaims } from '../../../src/daemon/state/supervisor-claims.ts'
import { RestoreGuard } from '../../../src/daemon/store/etcd/restore-guard.ts'
import { StoreHistory } from '../../../src/daemon/store/etcd/store-history.ts'
import { Annotations } from '../../../src/daemon/store/kubernetes/annotations.ts'
import { ReadyFile } from '../../../src/daemon/supervisor/ready-file.ts'
import { hasNetwork, PODMAN } from '../../../src/host/container-engine.ts'
import { vpcRouteTo, vpcTables } from '../../../src/learn/lab/cloud/vpc.ts'
import { readLabStateFile } from '../../../src/learn/lab/lab-state.ts'
import { readStatusFile } from '../../../src/model/instances/status-source.ts'
import type { Lease } from '../../../src/model/lease/lease.ts'
import { publicKeyOf } from '../../../src/model/lease/wireguard-lease.ts'
import { StateDirectory } from '../../../src/model/state/state-directory.ts'
import { RecordingLog } from '../host/recording-log.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import type { FormatCheck } from './format-check.ts'

export const ENDPOINTS = 'endpoints-flannel-wg.json'
const WITH_KEY = JSON.stringify({
  Network: '10.244.0.0/16',
  Backend: { Type: 'wireguard', PSK: `${'q'.repeat(42)}A=` },
})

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
  'last config seen': (files, directory) => {
    const { Config, Cluster, Revision, Writes } = JSON.parse(files['seen-config.json']!)
    // The record protects a PSK, so the node of the sample gets one.
    writeFileSync(`${directory}/lease.json`, JSON.stringify({ ...JSON.parse(files['lease.json']!), Config: WITH_KEY }))
    // Without `appliesConfig`, only the record tells a restore from a change.
    const node = { stateDirectory: directory, isDaemon: false, appliesConfig: false }
    const guard = new RestoreGuard(node, JSON.parse(files['lease.json']!).Store, new RecordingLog())
    const change = { text: Config, clusterId: Cluster, revision: Revision + 1, writes: Writes + 1 }
    expect(guard.choose(change)).toBe(Config)
    expect(guard.choose({ ...change, revision: Revision - 1 })).toBe(WITH_KEY)
    expect(guard.choose({ ...change, clusterId: 'another' })).toBe(WITH_KEY)
  },
  'range for fixed addresses': (_, directory) => {
    expect(needsFixedRange(['10.244.1.128/25'], directory, { isNew: false })).toBe(true)
  },
  'last leases seen': (files, directory) => {
    const { Cluster, Revision, Created } = JSON.parse(files['seen-leases.json']!)
    const hasGoneBackAt = (revision: number): boolean => {
      const history = new StoreHistory(directory, new RecordingLog())
      history.observe({ clusterId: Cluster, revision, created: Created }, false)
      return history.hasGoneBack
    }
    expect(Created).toHaveLength(1)
    expect([hasGoneBackAt(Revision), hasGoneBackAt(Revision - 1)]).toEqual([false, true])
  },
  status: (files, directory) => {
    const stored = JSON.parse(files['status.json']!)
    const status = readStatusFile(directory)
    expect(withSteps(status)).toMatchObject(stored)
    const commandsOf = (steps: readonly { command?: string }[]) => steps.flatMap(({ command }) => command ?? [])
    for (const [index, { steps = [] }] of (stored.conditions ?? []).entries()) {
      expect(commandsOf(stepsOf(status.conditions![index]!.remedy))).toEqual(commandsOf(steps))
    }
  },
  'port that a change waits for': (files, directory) => {
    const { port, holder, assignments } = readBusyPort(directory)!
    const read = { Version: 1, Port: port, Holder: holder, Assignments: assignments }
    expect(read).toEqual(JSON.parse(files['busy-port.json']!))
    expect([holder, assignments.length]).toEqual([expect.any(String), 2])
  },
  'endpoints of WireGuard peers': (files, directory) => {
    const log = new RecordingLog()
    const Peers = [...new EndpointsFile(directory, 'flannel-wg', log).read()].map(([key, { leased, heardFrom }]) => ({
      PublicKey: key,
      Leased: leased,
      HeardFrom: heardFrom,
    }))
    expect({ Version: 1, Peers }).toEqual(JSON.parse(files[ENDPOINTS]!))
    expect([Peers.length, log.lines]).toEqual([1, []])
  },
  'rules and routes for the next boot': (files, directory) => {
    // A file with another name would be neither replaced nor removed.
    expect(BOOT_FILES).toEqual(expect.arrayContaining(Object.keys(files)))
    expect(hasBootRules(directory)).toBe(true)
    const saved = temporaryDirectory()
    saveBootFiles(saved, [parseIpPrefix('10.244.0.0/16')!], [])
    expect(readFileSync(join(saved, 'boot-networks'), 'utf8')).toBe(files['boot-networks'])
  },
  'Kubernetes state': (files) => {
    const node = JSON.parse(files['node.json']!)
    const annotations = new Annotations('flannel.alpha.coreos.com/')
    const { tunnels, attributes } = annotations.leaseOf(node, ['ipv4']) as Lease
    expect(formatPrefix(tunnels[0].subnet)).toBe(node.spec.podCIDR)
    expect(formatAddress(attributes.publicIp)).toBe('192.0.2.1')
    expect(annotations.changes(node, attributes)).toEqual({})
  },
} satisfies Record<string, FormatCheck>
