// Snapshots of the node of damaged-node.ts, with the kernel's responses to the queries of `why`.

import { readFileSync, writeFileSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import { expect } from 'vitest'
import { parseIpPrefix } from '../../../dataplane/index.ts'
import { type Remedy, remedyText } from '../../../src/base/remedy.ts'
import { parseNetworkConfig } from '../../../src/config/network-config.ts'
import { bridgeCidr } from '../../../src/config/subnet-addresses.ts'
import { nftChains } from '../../../src/host/firewall/verdict/nft-listing.ts'
import { type KernelQueries, kernelQueries } from '../../../src/host/kernel-queries.ts'
import { queryWords } from '../../../src/host/routes/route-lookup.ts'
import { EMPTY_HOST, HOST_PARTS, type HostSnapshot, readHost } from '../../../src/host/snapshot.ts'
import { makeLease, parseLeaseValue, parseSubnetKey } from '../../../src/model/lease/flannel-json.ts'
import { UNKNOWN_STORE } from '../../../src/tools/flanneld/node.ts'
import { viewOfEvidence } from '../../../src/tools/flanneld/view.ts'
import { askStack, nodeStack, packetOf } from '../../../src/tools/why/question.ts'
import type { Stack } from '../../../src/tools/why/stack.ts'
import { causeOfFailure } from '../../../src/tools/why/verdict.ts'
import { CONFIG, flannelValue } from '../etcd/etcd-network.ts'
import type { DamagedNode } from './damaged-node.ts'
import { DAMAGES, NODE_PATHS, type NodePath } from './damages.ts'

/** One line for each damage, after that of the healthy node. A number stands for that row of the healthy node's table. */
const FILE = new URL('../../golden/why/damaged-node.jsonl', import.meta.url)

/** The fields of links that `why` reads. The others have timers and counters. */
const LINK_FIELDS =
  `ifindex ifname master flags mtu address link linkinfo info_kind info_slave_kind info_slave_data state isolated
  hairpin info_data id port local addr_info family prefixlen scope podLink addresses`.split(/\s+/)

interface Tables extends Pick<HostSnapshot, 'links' | 'rules' | 'neighbours' | 'fdb' | 'qdiscs' | 'podPorts'> {
  readonly routes: HostSnapshot['routes']['ipv4']
  readonly settings: readonly [string, string][]
  /** The listings as JSON and as text. */
  readonly nft: readonly [string, string]
  readonly responses: [query: string, response: unknown][]
}

export interface RecordedHost {
  /** Empty for the healthy node. */
  readonly damage: string
  /** The paths on which a real connection has failed. */
  readonly failing: readonly NodePath[]
  readonly tables: Tables
}

export async function recordHost(node: DamagedNode, damage: string): Promise<RecordedHost> {
  const failing = await node.failingPaths()
  const where = { namespace: node.namespace }
  const { links, podPorts, routes, settings, rules, neighbours, fdb, qdiscs } = await readHost(HOST_PARTS, where)
  const tables: Tables = {
    links: JSON.parse(JSON.stringify(links, LINK_FIELDS)),
    podPorts: JSON.parse(JSON.stringify(podPorts, LINK_FIELDS)),
    routes: routes.ipv4,
    rules,
    neighbours: neighbours.filter(({ dst }) => !dst.includes(':')),
    fdb: fdb.filter(({ mac }) => mac.startsWith('02:')),
    qdiscs,
    settings: [...settings].filter(([path]) => !/ipv6|veth/.test(path)),
    nft: [node.shell('nft --json list ruleset'), node.shell('nft --handle list ruleset')],
    responses: [],
  }
  const stack = await recordedStack(tables, kernelQueries(rules, where))
  for (const [from, to] of Object.values(NODE_PATHS)) await askStack(stack, packetOf(from, to, { tcp: 9 }))
  return { damage, failing, tables }
}

/** @param live responds to the queries that the tables lack, which are then added to them */
export async function recordedStack(tables: Tables, live?: KernelQueries): Promise<Stack> {
  const {
    nft: [json, text],
    responses,
    ...parts
  } = tables
  const host: HostSnapshot = {
    ...EMPTY_HOST,
    ...parts,
    routes: { ipv4: parts.routes, ipv6: [] },
    settings: new Map(parts.settings),
    ruleset: { chains: nftChains([{ json, text }]), bridges: ['cni0', 'podman1'], unread: [] },
  }
  const respond = async <T>(query: string, ask: (kernel: KernelQueries) => Promise<T>): Promise<T> => {
    const known = responses.find(([recorded]) => recorded === query)
    if (known !== undefined) return (known[1] ?? undefined) as T
    if (live === undefined) throw new Error(`"${query}" is not recorded: see test/long/trace/why-damage.long.test.ts`)
    const response = await ask(live)
    responses.push([query, response])
    return response
  }
  const kernel: KernelQueries = {
    route: (query) => respond(`route ${queryWords(query).join(' ')}`, (real) => real.route(query)),
    routeDetails: (query) => respond(`details ${queryWords(query).join(' ')}`, (real) => real.routeDetails(query)),
    listeners: async () => [],
  }
  // No damage changes the routes inside a pod, whose gateway is the first address of its prefix.
  const gatewaysOf: Stack['gatewaysOf'] = async ({ address }) => [
    bridgeCidr(parseIpPrefix(`${address.local}/${address.prefixlen}`)!).split('/')[0]!,
  ]
  return { ...(await nodeStack(viewOf(host), host)), kernel, gatewaysOf }
}

function viewOf(host: HostSnapshot) {
  const leases = [1, 2].map((node) => {
    const value = parseLeaseValue(flannelValue(`192.0.2.${node}`, `02:00:00:00:00:0${node}`))
    return makeLease(parseSubnetKey(`10.244.${node}.0-24`)!, value, null, 1)
  })
  const launch = { by: 'kubernetes', namespace: 'kube-flannel', pod: 'flannel-1', program: 'flanneld' } as const
  return viewOfEvidence({
    ...host,
    settings: {
      pid: 9,
      launch,
      subnetFile: '',
      cniDirectory: '',
      ifaces: [],
      publicIp: '',
      nodeName: 'node1',
      stores: [],
    },
    store: { ...UNKNOWN_STORE, leases, config: parseNetworkConfig(CONFIG) },
    subnetText: 'FLANNEL_NETWORK=10.244.0.0/16\nFLANNEL_SUBNET=10.244.1.1/24\nFLANNEL_MTU=1450\n',
  })
}

/** Expects the cause for each path that has failed, and no certain drop on any other. Returns the remedies. */
export async function expectExplained({ failing, tables }: RecordedHost, cause: RegExp): Promise<Remedy[]> {
  const stack = await recordedStack(tables)
  const remedies = new Map<string, Remedy>()
  expect(failing).not.toEqual([])
  for (const [path, [from, to]] of Object.entries(NODE_PATHS)) {
    const found = causeOfFailure(await askStack(stack, packetOf(from, to, { tcp: 9 })))
    if (failing.includes(path as NodePath)) {
      expect.soft(found?.text ?? 'no cause', `${path} fails`).toMatch(cause)
      remedies.set(remedyText(found?.remedy), found?.remedy ?? '')
    } else {
      expect.soft(found?.result, `${path} works, but ${found?.text}`).not.toBe('stopped')
    }
  }
  return [...remedies.values()]
}

function mapRows(
  host: RecordedHost,
  healthy: RecordedHost,
  change: (row: unknown, usual: readonly unknown[]) => unknown,
): RecordedHost {
  const tables = Object.entries(host.tables).map(([name, rows]) => [
    name,
    rows.map((row: unknown) => change(row, healthy.tables[name as keyof Tables])),
  ])
  return { ...host, tables: Object.fromEntries(tables) }
}

/** Keeps the hosts that the run has not recorded again. */
export function saveRecordedHosts(recorded: readonly RecordedHost[]): void {
  const all = loadRecordedHosts()
  for (const host of recorded) all.set(host.damage, host)
  const healthy = all.get('')
  const damaged = DAMAGES.flatMap(([damage]) => all.get(damage) ?? [])
  const shorten = (row: unknown, usual: readonly unknown[]) => {
    const index = usual.findIndex((other) => isDeepStrictEqual(other, row))
    return index === -1 ? row : index
  }
  const hosts = [healthy, ...damaged.map((host) => mapRows(host, healthy!, shorten))]
  writeFileSync(FILE, hosts.map((host) => `${JSON.stringify(host)}\n`).join(''))
}

/** Returns the hosts by their damage. */
export function loadRecordedHosts(): Map<string, RecordedHost> {
  const hosts = readFileSync(FILE, 'utf8')
    .trim()
    .split('\n')
    .map((line): RecordedHost => JSON.parse(line))
  const expand = (row: unknown, usual: readonly unknown[]) => (typeof row === 'number' ? usual[row] : row)
  return new Map(hosts.map((host) => [host.damage, mapRows(host, hosts[0]!, expand)]))
}
