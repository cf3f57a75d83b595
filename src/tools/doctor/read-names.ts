// Reads the network and the containers of Docker or Podman, and asks the name servers what those containers would ask.
import { existsSync } from 'node:fs'
import { isIP } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { containsAddress, parseIpAddress, parseIpPrefix } from '../../../dataplane/index.ts'
import { inOneLine } from '../../base/errors.ts'
import { orNull } from '../../base/or-null.ts'
import { kindAt, readRegularFile } from '../../base/own-file.ts'
import { isInstalled, run } from '../../host/command.ts'
import {
  askEngine,
  type ContainerEngine,
  DOCKER,
  ENGINE_NETWORK,
  inspectEngineNetwork,
  OWN_LABEL,
  PODMAN,
  recordedEngine,
} from '../../host/container-engine.ts'
import { inPodNamespace } from '../../host/pod-namespaces.ts'
import { addSnapToPath } from '../../host/search-path.ts'
import { type Container, readContainers } from '../../model/names/containers.ts'
import { DNSMASQ_PID_FILE, NAMES_UNIT, readNamedNodes, readOwners } from '../../model/names/name-files.ts'
import { nameServerOf, planNames, type Refusal, type ServedName } from '../../model/names/name-plan.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { nameOfNode } from '../../model/status/node-names.ts'
import type { NodeView } from '../node/node-view.ts'

/** dnsmasq responds to a name without a dot itself, so the result does not depend on the name servers behind it. */
const PLAIN_NAME = 'flannelette'

type DnsQuery = readonly [server: string, name: string, family: 4 | 6]
/** The addresses of a response, none for an unknown name; `refused`: no program has the port; `silent`: no usable response. */
type DnsResult = readonly string[] | 'refused' | 'silent'

/** A thread cannot change its namespace below Node's resolver, so another process asks. */
const ASK = `
const ask = ([server, name, family]) => {
  const resolver = new dns.promises.Resolver({ timeout: 1000, tries: 2 })
  resolver.setServers([server])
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
/** Earlier versions had the operator copy the unit and its script to these paths. systemd looks there first. */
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
  /** True if the packets of the container go to a resolver on the host, and not to the server. */
  readonly isRelayedByHost?: boolean
}

export interface NameFacts {
  /** The files that hide those of the package. */
  readonly copies: readonly string[]
  readonly isEnabled: boolean
  /** `null` on a host that uses no names, or whose daemon does not run. */
  readonly service: ServiceFacts | null
  /** Present if the queries could not be sent. */
  readonly problem?: string
}

export interface ServiceFacts {
  /** That of this node's name server; `null` without a tunnel. */
  readonly address: string | null
  readonly hasDnsmasq: boolean
  readonly hasUnit: boolean
  readonly questions: readonly Question[]
  /** The names that the server should resolve to this address, and does not. */
  readonly missing: readonly ServedName[]
  readonly refused: readonly Refusal[]
  /** Empty without `--peers`. */
  readonly peers: readonly { readonly name: string; readonly subnet: string; readonly result: DnsResult }[]
}

interface ContainerFacts {
  readonly engine: EngineFacts | null
  readonly names: NameFacts
}

export async function readContainerFacts(view: NodeView, asksPeers: boolean): Promise<ContainerFacts> {
  const isPackaged = PACKAGED_UNITS.some((path) => existsSync(path))
  // A link is no copy: it masks the unit, or leads to the packaged file.
  const copies = isPackaged ? COPIES.filter((path) => kindAt(path) === 'regular file') : []
  const isEnabled = kindAt(`/etc/systemd/system/multi-user.target.wants/${UNIT}`) !== null
  const read = async (): Promise<ContainerFacts> => {
    const engine = await readEngine(view)
    try {
      const service = view.alive
        ? await testService(view.status!, engine?.containers ?? [], isEnabled, asksPeers)
        : null
      return { engine, names: { copies, isEnabled, service } }
    } catch (error) {
      return { engine, names: { copies, isEnabled, service: null, problem: inOneLine(error) } }
    }
  }
  const first = await read()
  if (!first.names.service?.missing.length) return first
  await pause(SETTLE_MS)
  return read()
}

async function testService(
  status: DaemonStatus,
  containers: readonly Container[],
  isEnabled: boolean,
  asksPeers: boolean,
): Promise<ServiceFacts | null> {
  const clientsByServer = findClients(status, containers)
  const isExpected = isEnabled || existsSync(DNSMASQ_PID_FILE)
  if (status.lease === null || (!isExpected && clientsByServer.size === 0)) return null
  const place = nameServerOf(status)
  const hasUnit = existsSync('/run/systemd/system') && [COPIES[0]!, ...PACKAGED_UNITS].some((path) => existsSync(path))
  const host = { address: place?.address ?? null, hasDnsmasq: isInstalled('dnsmasq'), hasUnit }
  if (place === null) return { ...host, questions: [], missing: [], refused: [], peers: [] }

  const { served, refused, domains } = planNames({
    containers,
    nodes: readNamedNodes(),
    owners: readOwners(),
    subnets: place.subnets,
  })
  const ownDomain = [...domains].find(([, server]) => server === null)?.[0]
  const sample = served.slice(0, MAX_QUERIES)
  const named = asksPeers ? status.peers.filter(nameOfNode).slice(0, MAX_QUERIES) : []
  const [[own, ...addresses], ofPeers, ofClients] = await Promise.all([
    askNameServers([
      [place.address, PLAIN_NAME, 4],
      ...sample.map(({ name, address }): DnsQuery => [place.address, name, address.includes(':') ? 6 : 4]),
    ]),
    named.length === 0 ? [] : askNameServers(named.map(({ subnet }) => [subnet.split('/')[0]!, PLAIN_NAME, 4])),
    Promise.all([...clientsByServer].map(([server, clients]) => askAsClient(server, clients, ownDomain))),
  ])
  const lacks = (result: DnsResult, address: string) =>
    typeof result !== 'string' && !result.some((found) => parseIpAddress(found) === parseIpAddress(address))
  const isNeeded = isExpected || clientsByServer.has(place.address)
  return {
    ...host,
    questions: [...(isNeeded ? [{ server: place.address, clients: [], result: own! }] : []), ...ofClients],
    missing: sample.filter(({ address }, index) => lacks(addresses[index]!, address)),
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
 * resolver passes on only a name with a dot, so without a domain of this host the server is asked directly.
 */
async function askAsClient(
  server: string,
  clients: readonly Container[],
  domain: string | undefined,
): Promise<Question> {
  const [{ pid, resolverFile }] = clients as [Container]
  const direct: DnsQuery = [server, PLAIN_NAME, 4]
  const resolver = /^nameserver\s+(\S+)/m.exec(orNull(() => readRegularFile(resolverFile)) ?? '')?.[1] ?? server
  const query: DnsQuery =
    domain === undefined || isIP(resolver) === 0 ? direct : [resolver, `${PLAIN_NAME}.${domain}`, 4]
  // The container may have exited, and the sandbox of the daemon's page may not enter it.
  const [result] = await askNameServers([query], pid).catch(() => askNameServers([direct]))
  // Podman's resolver is a process of the host. That of Docker has an address of loopback, and asks from the container.
  const isRelayedByHost = query[0] !== server && !query[0].startsWith('127.')
  return { server, clients: clients.map(({ name }) => name), result: result!, isRelayedByHost }
}

const DOCKER_SOCKET = '/run/docker.sock'
/** With netavark, and with CNI. */
const PODMAN_NETWORK_FILES = [
  `/etc/containers/networks/${ENGINE_NETWORK}.json`,
  `/etc/cni/net.d/${ENGINE_NETWORK}.conflist`,
]

export interface EngineFacts {
  readonly engine: Pick<ContainerEngine, 'name' | 'program'>
  /** True if `docker-network` or `podman-network` has set the network up. */
  readonly isRecorded: boolean
  /** `null` if the engine has none of that name. */
  readonly network: { readonly hasOwnLabel: boolean; readonly subnets: readonly string[] } | null
  readonly containers: readonly Container[]
}

/** The fields that are read of `network inspect`: those of Docker, and those of Podman. */
interface InspectedNetwork {
  readonly Labels?: Readonly<Record<string, string>> | null
  readonly IPAM?: { readonly Config?: readonly { readonly Subnet: string }[] | null }
  readonly labels?: Readonly<Record<string, string>>
  readonly subnets?: readonly { readonly subnet: string }[]
}

/** Resolves with `null` unless an engine responds. The pod network does not depend on it, so that is no finding. */
async function readEngine({ stateDirectory, status }: NodeView): Promise<EngineFacts | null> {
  // Another user would ask its own Podman.
  if (process.geteuid?.() !== 0) return null
  addSnapToPath()
  const recorded = recordedEngine(stateDirectory)
  const engine = recorded ?? (status?.setupRole === undefined ? null : unrecordedEngine())
  if (engine === null) return null
  try {
    const network = await readNetwork(engine)
    const containers = network === null ? [] : await readContainers(engine)
    return { engine, isRecorded: recorded !== null, network, containers }
  } catch {
    return null
  }
}

/** After `leave` and `join`, Compose advises to create the network by hand. A call of Podman would create its directories. */
function unrecordedEngine(): ContainerEngine | null {
  if (PODMAN_NETWORK_FILES.some((path) => existsSync(path))) return PODMAN
  return existsSync(DOCKER_SOCKET) ? DOCKER : null
}

async function readNetwork(engine: ContainerEngine): Promise<EngineFacts['network']> {
  const network = await inspectEngineNetwork<InspectedNetwork>(engine, askEngine)
  if (network === null) return null
  return {
    hasOwnLabel: (network.Labels ?? network.labels)?.[OWN_LABEL] !== undefined,
    subnets: network.IPAM?.Config?.map(({ Subnet }) => Subnet) ?? network.subnets?.map(({ subnet }) => subnet) ?? [],
  }
}
