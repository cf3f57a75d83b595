// Asks the name servers what the containers of this host would ask.

import { existsSync } from 'node:fs'
import { isIP } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { containsAddress, parseIpAddress, parseIpPrefix } from '../../../dataplane/index.ts'
import { inOneLine } from '../../base/errors.ts'
import { orNull } from '../../base/or-null.ts'
import { kindAt, readRegularFile } from '../../base/own-file.ts'
import { isInstalled, run } from '../../host/command.ts'
import { hasSystemd } from '../../host/has-systemd.ts'
import { inPodNamespace } from '../../host/pod-namespaces.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { nameOfNode } from '../../model/status/node-names.ts'
import type { Container } from '../../names/containers.ts'
import { LOOPBACK_ADDRESSES } from '../../names/dns-transport.ts'
import { NAMES_UNIT, PROBE_NAME, readNamedNodes, readOwners } from '../../names/name-files.ts'
import { type NameServerPlace, nameServerOf, planNames, type Refusal, type ServedName } from '../../names/name-plan.ts'
import { askNameReport, type NameReport, REPORT_SOCKET } from '../../names/name-report.ts'
import { PROBE_SHARED_NAME } from '../../names/stable-range.ts'
import type { NodeView } from '../node/node-view.ts'
import { type DnsListener, readWildcardListener } from './dns-listeners.ts'
import { type EngineReading, readEngine } from './read-engine.ts'
import { readTcpClients } from './read-tcp-clients.ts'

type DnsQuery = readonly [server: string, name: string, family: 4 | 6, source?: string]
/** The addresses of a response, none for an unknown name; `refused`: no program has the port; `silent`: no usable response. */
type DnsResult = readonly string[] | 'refused' | 'silent'

/** A thread cannot change its namespace below Node's resolver, so another process asks. */
const ASK = `
const ask = ([server, name, family, source]) => {
  const resolver = new dns.promises.Resolver({ timeout: 1000, tries: 2 })
  resolver.setServers([server])
  if (source) resolver.setLocalAddress(source)
  const results = { ENOTFOUND: [], ENODATA: [], ECONNREFUSED: 'refused' }
  return resolver['resolve' + family](name).catch(({ code }) => results[code] ?? 'silent')
}
Promise.all(JSON.parse(fs.readFileSync(0)).map(ask)).then((results) => console.log(JSON.stringify(results)))`

/** Asks from the namespace of the process, or else from this one. @throws FlanneletteError `host-command`, `not-permitted` */
async function askNameServers(queries: readonly DnsQuery[], pid?: number): Promise<DnsResult[]> {
  const argv = [process.execPath, '--input-type=commonjs', '--eval', ASK]
  const input = JSON.stringify(queries)
  return JSON.parse(await run(pid === undefined ? argv : inPodNamespace(`/proc/${pid}/ns/net`, argv), { input }))
}

const UNIT = `${NAMES_UNIT}.service`
/** With npm, the operator copies the unit and its script to these paths. systemd looks there first. */
const COPIES = [`/etc/systemd/system/${UNIT}`, `/usr/local/sbin/${NAMES_UNIT}`]
/** The unit of the .deb, and that of the tarball. */
const PACKAGED_UNITS = [`/usr/lib/systemd/system/${UNIT}`, `/usr/local/lib/systemd/system/${UNIT}`]
/** Of names, and of peers. */
const MAX_QUERIES = 200
/** Time in which the service learns of a container that has just started. */
const SETTLE_MS = 2000

export interface Question {
  readonly server: string
  /** The containers that use this server. The first has asked; without any, this host has. */
  readonly clients: readonly string[]
  readonly result: DnsResult
  /** Present if the server is that of a peer. */
  readonly peer?: string | undefined
}

export interface NameFacts {
  /** The files that hide those of the package. */
  readonly copies: readonly string[]
  readonly isEnabled: boolean
  /** `null` on a host that uses no names, or whose daemon does not run. */
  readonly service: ServiceFacts | null
  /** The program that keeps Podman's resolver from port 53. */
  readonly portHolder?: DnsListener | null
  /** Present if the queries could not be sent. */
  readonly problem?: string
}

/** A query for a name below any.internal that was not sent to the name server. */
export interface DivertedQuestion {
  /** A container without `dns:`; `null` if none runs, so that this host has asked. */
  readonly client: string | null
  readonly server: string
  readonly result: DnsResult
}

export interface ServiceFacts {
  /** That of this node's name server. */
  readonly address: string
  /** False if only containers ask for names, and the operator has not turned the service on. */
  readonly isExpected: boolean
  /** `null` if the service does not run, or does not respond. */
  readonly report: NameReport | null
  /** `null` unless the service says that queries are diverted. */
  readonly diverted: DivertedQuestion | null
  /** The containers that miss the names because they ask over TCP; `null` stands for the host's own programs. */
  readonly tcpClients: readonly (string | null)[]
  readonly hasNft: boolean
  readonly hasUnit: boolean
  readonly questions: readonly Question[]
  /** The names that the server should resolve to this address, and does not. */
  readonly missing: readonly ServedName[]
  readonly refused: readonly Refusal[]
  /** Empty without `--peers`. */
  readonly peers: readonly { readonly name: string; readonly subnet: string; readonly result: DnsResult }[]
}

interface ContainerFacts extends EngineReading {
  readonly names: NameFacts
}

/** The reading of the engine may have begun earlier, because an engine that hangs takes longer than all other checks. */
export async function readContainerFacts(
  view: NodeView,
  engineReading: Promise<EngineReading>,
  asksPeers: boolean,
): Promise<ContainerFacts> {
  const isPackaged = PACKAGED_UNITS.some((path) => existsSync(path))
  // A link is no copy: it masks the unit, or leads to the packaged file.
  const copies = isPackaged ? COPIES.filter((path) => kindAt(path) === 'regular file') : []
  const isEnabled = kindAt(`/etc/systemd/system/multi-user.target.wants/${UNIT}`) !== null
  const read = async (reading: EngineReading): Promise<ContainerFacts> => {
    const unit = { copies, isEnabled, service: null }
    const place = view.alive ? nameServerOf(view.status!) : null
    if (place === null) return { ...reading, names: unit }
    try {
      const { network, containers = [] } = reading.engine ?? {}
      const [service, portHolder] = await Promise.all([
        testService(view.status!, place, isEnabled, containers, asksPeers),
        network?.hasHostResolver && isInstalled('ss') ? readWildcardListener() : null,
      ])
      return { ...reading, names: { ...unit, service, portHolder } }
    } catch (error) {
      return { ...reading, names: { ...unit, problem: inOneLine(error) } }
    }
  }
  const first = await read(await engineReading)
  if (!first.names.service?.missing.length) return first
  await pause(SETTLE_MS)
  return read(await readEngine(view))
}

async function testService(
  status: DaemonStatus,
  { address, subnets }: NameServerPlace,
  isEnabled: boolean,
  containers: readonly Container[],
  asksPeers: boolean,
): Promise<ServiceFacts | null> {
  // Without systemd, only the socket shows that the operator has started the service.
  const isExpected = isEnabled || existsSync(REPORT_SOCKET)
  const clientsByServer = findClients(status, containers)
  const isNeeded = isExpected || clientsByServer.has(address)
  if (!isNeeded && clientsByServer.size === 0) return null
  const reporting = askNameReport()
  // A service that is turned off may have left its list of nodes behind.
  const nodes = isExpected ? readNamedNodes() : []
  const { served, refused, domains } = planNames({ containers, nodes, owners: readOwners(), subnets })
  const domainOf = (server: string) => [...domains].find(([, each]) => (each ?? address) === server)?.[0]
  const sample = served.slice(0, MAX_QUERIES)
  const named = asksPeers ? status.peers.filter(nameOfNode).slice(0, MAX_QUERIES) : []
  // The name server asks peers from its own address, and their firewalls may allow no other.
  const askPeer = ({ subnet }: { subnet: string }): DnsQuery => [subnet.split('/')[0]!, PROBE_NAME, 4, address]
  const askClients = async ([server, clients]: [string, Container[]]): Promise<Question> => {
    const peer = status.peers.find(({ subnet }) => subnet.startsWith(`${server}/`))
    return {
      ...(await askAsClient(server, clients, domainOf(server))),
      peer: peer && (nameOfNode(peer) ?? peer.publicIp),
    }
  }
  const [report, diverted, tcpClients, [own, ...addresses], ofPeers, ofClients] = await Promise.all([
    reporting,
    reporting.then((found) => (found?.whyNotDiverted === null ? askDiverted(containers) : null)),
    reporting.then((found) => (found?.whyNotDiverted === null ? readTcpClients(containers) : [])),
    askNameServers([
      [address, PROBE_NAME, 4],
      ...sample.map((each): DnsQuery => [address, each.name, each.address.includes(':') ? 6 : 4]),
    ]),
    named.length === 0 ? [] : askNameServers(named.map(askPeer)),
    Promise.all([...clientsByServer].map(askClients)),
  ])
  const lacks = (result: DnsResult, wanted: string) =>
    typeof result !== 'string' && !result.some((found) => parseIpAddress(found) === parseIpAddress(wanted))
  return {
    address,
    isExpected,
    report,
    diverted,
    tcpClients,
    hasNft: isInstalled('nft'),
    hasUnit: hasSystemd() && [COPIES[0]!, ...PACKAGED_UNITS].some((path) => existsSync(path)),
    questions: [...(isNeeded ? [{ server: address, clients: [], result: own! }] : []), ...ofClients],
    missing: report === null ? [] : sample.filter((each, index) => lacks(addresses[index]!, each.address)),
    refused,
    peers: named.map((peer, index) => ({ name: nameOfNode(peer)!, subnet: peer.subnet, result: ofPeers[index]! })),
  }
}

/** Returns the running containers whose name server is the first address of a subnet of the network, by that address. */
function findClients({ node, lease }: DaemonStatus, containers: readonly Container[]): Map<string, Container[]> {
  const network = parseIpPrefix(node?.network ?? '')
  const length = lease?.subnet.split('/')[1]
  const clients = new Map<string, Container[]>()
  for (const container of containers.filter(({ pid }) => pid !== 0)) {
    for (const server of container.nameServers) {
      const subnet = parseIpPrefix(`${server}/${length}`)
      const isOfNode = network && subnet?.address === parseIpAddress(server) && containsAddress(network, subnet.address)
      if (isOfNode) clients.set(server, [...(clients.get(server) ?? []), container])
    }
  }
  return clients
}

/**
 * Asks as a program in the first container would: the resolver of its engine usually stands between it and the server. Such a
 * resolver passes on only a name with a dot, so without the domain of the server, the server is asked directly.
 */
async function askAsClient(
  server: string,
  clients: readonly Container[],
  domain: string | undefined,
): Promise<Question> {
  const [first] = clients as [Container]
  const direct: DnsQuery = [server, PROBE_NAME, 4]
  const resolver = resolverOf(first) ?? server
  const query: DnsQuery = domain === undefined ? direct : [resolver, `${PROBE_NAME}.${domain}`, 4]
  // The container may have exited, and the sandbox of the daemon's page may not enter it.
  const [result] = await askNameServers([query], first.pid).catch(() => askNameServers([direct]))
  return { server, clients: clients.map(({ name }) => name), result: result! }
}

/** The kernel diverts a query whatever its server is, so the host asks at an address that no packet leaves for. */
async function askDiverted(containers: readonly Container[]): Promise<DivertedQuestion> {
  const ask = async (server: string, container?: Container): Promise<DivertedQuestion> => {
    const [result] = await askNameServers([[server, PROBE_SHARED_NAME, 4]], container?.pid)
    return { client: container?.name ?? null, server, result: result! }
  }
  const askAsHost = () => ask(LOOPBACK_ADDRESSES[0])
  const client = containers.find(
    (each) => each.pid !== 0 && each.addresses.length > 0 && each.nameServers.length === 0 && resolverOf(each) !== null,
  )
  return client === undefined ? askAsHost() : ask(resolverOf(client)!, client).catch(askAsHost)
}

/** Returns the first name server in the container's resolv.conf. */
function resolverOf({ resolverFile }: Container): string | null {
  const server = /^nameserver\s+(\S+)/m.exec(orNull(() => readRegularFile(resolverFile)) ?? '')?.[1] ?? ''
  return isIP(server) === 0 ? null : server
}
