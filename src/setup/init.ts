// `flannelette init`: makes this host the first node of a network, with an etcd on this host or one of the operator.

import { existsSync } from 'node:fs'
import { hostname } from 'node:os'
import { resolve } from 'node:path'
import { formatAddress, formatPrefix } from '../../dataplane/index.ts'
import { FlanneletteError } from '../base/errors.ts'
import { readRegularFile } from '../base/own-file.ts'
import { type Remedy, sh, step, steps } from '../base/remedy.ts'
import { parseNetworkConfig, withExplicitBackend } from '../config/network-config.ts'
import { readBackend, readStoredConfig } from '../daemon/preflight.ts'
import { isEngineBridge } from '../host/engine-bridges.ts'
import { KnownMembers } from '../model/state/store-members.ts'
import type { DaemonStatus } from '../model/status/daemon-status.ts'
import { WHAT_A_BACKUP_ADDS } from '../model/status/setup-remedies.ts'
import { isForwarding } from '../model/status/status-line.ts'
import { LEAVE_FIRST } from './changes/common-steps.ts'
import { SECRET_MODE } from './changes/files.ts'
import type { NodeFlags } from './changes/node-options.ts'
import { SETUP_DIRECTORY, setupError } from './changes/record.ts'
import { hasIpv6Underlay, keysOverIpv4, newConfigText } from './config/edit-config.ts'
import { withFreePorts } from './config/free-tunnel-ports.ts'
import { putConfigIfAbsent } from './etcd/client.ts'
import { DEFAULT_STORE_PORT, hasStore, localPort, readStoreRecord, STORE_DIRECTORY, storePorts } from './etcd/layout.ts'
import { replacedHubWarning } from './hosts/lost-hub.ts'
import { admitterOfRoot, obtainLogin } from './hosts/own-login.ts'
import { reportSuccession, succeedPredecessor } from './hosts/same-host.ts'
import { rootOptions, trustsSharedCertificate } from './logins/root-login.ts'
import { SHARED_LOGIN, sharedLoginError } from './logins/shared-login.ts'
import { recordMemberHost, refuseReplacedHost } from './members/member-host.ts'
import { findEtcd, prepareStore, type StorePlan } from './members/prepare.ts'
import { provideJoinToken, provisionStore, readJoinAddress, requireGate } from './members/provision.ts'
import { explainLostQuorum } from './members/read-health.ts'
import { restartStore, startStoreServices } from './members/store-services.ts'
import { type HostSetup, type ReadyNode, type SetupRequest, setUpHost } from './node/host-setup.ts'
import { choosePodNetwork, readUsedPrefixes } from './node/pod-network.ts'
import { refuseBusyPorts } from './node/preflight.ts'
import { awaitService } from './node/readiness.ts'
import { findRoutedAddress } from './node/routed-address.ts'
import {
  preferNetworkOf,
  preferOnlyInterface,
  readInterfaces,
  readIpv6Addresses,
  selectNodeUnderlay,
} from './node/underlay.ts'
import { type ListedNode, listAdmittedNodes, readAwaitedNodes } from './node-list.ts'
import { KEEPER_SERVICE, STORE_SERVICE } from './services/service.ts'
import { isHiddenFromUnit } from './services/units.ts'

const RECONNECT_MS = 15_000

const END_SHARED_LOGIN = `This will end ${SHARED_LOGIN}. Each host that uses it must then join again. Go on?`

/** What is not given is chosen for a new network, and taken as it is from an existing one. */
export interface InitRequest extends SetupRequest {
  /** An IPv4 prefix in its usual form. */
  readonly network: string | undefined
  /** An IPv6 prefix in its usual form. */
  readonly ipv6Network: string | undefined
  readonly backend: string | undefined
  /** True if the network must admit hosts only by invitation. */
  readonly isInviteOnly?: boolean
  /** Asks the operator; resolves with false if nobody can be asked. */
  readonly agrees: (question: string) => Promise<boolean>
}

export interface FirstNode extends ReadyNode {
  /** `null` with an etcd of the operator. The token is `null` if only invitations admit hosts. */
  readonly join: {
    readonly address: string
    readonly token: string | null
    readonly expiresAt: string | null
    readonly port: number
  } | null
  /** After a repair or a migration: the nodes that have yet to join this store. */
  readonly awaited?: readonly ListedNode[]
}

export function initWithOwnStore(request: InitRequest): Promise<FirstNode> {
  return setUpHost('first', request, async (setup) => {
    const etcd = findEtcd()
    const isNew = !hasStore(STORE_DIRECTORY)
    if (!isNew) await refuseReplacedHost(STORE_DIRECTORY, request.isSameHost || request.isAfterRestore)
    const endsSharedLogin = !isNew && trustsSharedCertificate(readStoreRecord(STORE_DIRECTORY), STORE_DIRECTORY)
    if (endsSharedLogin && !(await request.agrees(END_SHARED_LOGIN))) throw sharedLoginError()
    const port = isNew ? newStorePort(setup, request) : keptStorePort(request)
    const formerAddress = isNew ? null : readStoreRecord(STORE_DIRECTORY).address
    await prepareFirstHost(setup, port, formerAddress)
    const addresses = await storeAddresses(setup, request, isNew)
    const wanted = await newConfig(setup, request, isNew)
    if (isNew) await setup.check(wanted, false)
    await startStore(setup, request, { etcd, addresses, port }, isNew)
    const networkConfig = await provision(setup, wanted).catch(async (error: unknown) => {
      throw await explainLostQuorum(error, setup.options.run.stateDirectory)
    })
    if (endsSharedLogin) request.report.changed(`ended ${SHARED_LOGIN}`)
    refuseOtherConfig(
      networkConfig,
      request,
      'Omit that flag. The addresses of containers depend on the existing value.',
    )
    const join = await readJoin(request, port)
    const succession = await obtainLogin(setup, admitterOfRoot())
    if (!isNew) await setup.check(networkConfig)
    const node = await setup.startNode(hasReconnected(request))
    reportSuccession(succession, node, setup)
    if (formerAddress !== null && formerAddress !== addresses[0]) {
      new KnownMembers(setup.options.run.stateDirectory).write({ hasMoved: true })
    }
    if (formerAddress === null) request.report.note(WHAT_A_BACKUP_ADDS)
    else await warnOfReplacedHub(setup, node, networkConfig, formerAddress)
    const mayAwait = request.isSameHost || request.isAfterRestore || endsSharedLogin
    const awaited = mayAwait ? await readAwaitedNodes(rootOptions(STORE_DIRECTORY), request) : []
    return { ...node, join, awaited }
  })
}

/** A daemon that was running finds a restarted store a moment after this command. Until then its status has the outage. */
function hasReconnected({ clock, timeoutMs }: InitRequest): (status: DaemonStatus) => boolean {
  const endMs = clock.bootMs() + Math.min(RECONNECT_MS, timeoutMs / 2)
  return (status) => isForwarding(status) && (status.store.reachable || clock.bootMs() > endMs)
}

/** Waits for the store of this host and for its gate, and resolves with the config in force. */
export async function provision(setup: HostSetup, networkConfig: string): Promise<string> {
  const member = { directory: STORE_DIRECTORY, restartEtcd: () => restartStore(setup) }
  const inForce = await awaitService(setup.serviceWait, STORE_SERVICE, () => provisionStore(member, networkConfig))
  await awaitService(setup.serviceWait, KEEPER_SERVICE, () => requireGate(STORE_DIRECTORY))
  return inForce
}

/** @throws FlanneletteError `setup-failed` if the network has tokens against the wish of the operator */
export async function readJoin({ isInviteOnly }: InitRequest, port: number): Promise<NonNullable<FirstNode['join']>> {
  const token = await provideJoinToken(STORE_DIRECTORY)
  if (token !== null && isInviteOnly) {
    throw setupError(
      'the network already exists, and admits hosts without an invitation',
      steps(
        'Repeat this command without --invite-only.',
        step('Then disable its tokens.', sh`flannelette token --disable`),
      ),
    )
  }
  const expiresAt = token?.expiresAtMs ? new Date(token.expiresAtMs).toISOString() : null
  return { address: readJoinAddress(STORE_DIRECTORY), token: token?.text ?? null, expiresAt, port }
}

export async function warnOfReplacedHub(
  setup: HostSetup,
  { status: { lease, wireguard } }: ReadyNode,
  rawConfig: string,
  formerAddress: string,
): Promise<void> {
  if (lease === null || wireguard?.hub === undefined) return
  // The daemon reports a store that cannot be read.
  const nodes = await listAdmittedNodes(rootOptions(STORE_DIRECTORY), setup.request).catch(() => null)
  const name = setup.options.run.hostName ?? hostname()
  const own = { subnet: lease.subnet, name, address: lease.publicIp, formerAddress }
  const warning = nodes && replacedHubWarning(rawConfig, own, nodes)
  if (warning !== null) setup.request.report.warn(warning)
}

/**
 * Checks that the ports of the store are free, and chooses the interface. Changes nothing on the host.
 * @param storeAddress the address that the store has had so far; `null` for a new store
 */
export async function prepareFirstHost(setup: HostSetup, port: number, storeAddress: string | null): Promise<void> {
  if (!(await setup.services.isRunning(STORE_SERVICE)))
    await refuseBusyPorts([...storePorts(port), localPort(port)], storeAddress === null)
  if (storeAddress !== null && !setup.isRepeated) await preferNetworkOf(storeAddress, setup.options)
  await preferOnlyInterface(setup.options)
}

/** @param etcd the flags of `run` that lead to the operator's etcd */
export function initWithEtcd(request: InitRequest, etcd: NodeFlags): Promise<FirstNode> {
  return setUpHost('external', request, async (setup) => {
    const { options } = setup
    const endpointsOf = () => options.run.etcd.endpoints
    const previous = endpointsOf()
    options.set(etcd)
    if (setup.isRepeated && !endpointsOf().some((endpoint) => previous.includes(endpoint))) {
      throw setupError(`this host is a node of the network in ${previous.join(',')}`, LEAVE_FIRST)
    }
    await preferOnlyInterface(options)
    const stored = await readStoredConfig(options.run).catch(nullIfMissing)
    const wanted = stored ?? (await newConfig(setup, request, true))
    await setup.check(wanted, stored !== null)
    const inForce = stored ?? (await putConfigIfAbsent(options.run.etcd, wanted))
    if (stored === null) request.report.note('wrote the network config to etcd, where it stays')
    const inUse = withExplicitBackend(inForce, (await readBackend(inForce, options.run)).type)
    refuseOtherConfig(inUse, request, 'Omit that flag, or start another network with --etcd-prefix.')
    options.set(reachableFiles(setup, etcd))
    const succession = await succeedPredecessor(setup, options.run.etcd)
    const node = await setup.startNode()
    reportSuccession(succession, node, setup)
    return { ...node, join: null }
  })
}

function nullIfMissing(error: unknown): null {
  if (error instanceof FlanneletteError && error.code === 'config-missing') return null
  throw error
}

/** Returns the flags of the TLS files with absolute paths. A file that the unit cannot see is copied. */
function reachableFiles(setup: HostSetup, etcd: NodeFlags): NodeFlags {
  const files = Object.entries(etcd).filter(([name]) => name.endsWith('file'))
  const reachable = files.map(([name, given]) => {
    if (!isHiddenFromUnit(resolve(given))) return [name, resolve(given)]
    const copy = `${SETUP_DIRECTORY}/${name.replace(/file$/, '')}.pem`
    setup.putFile(copy, readRegularFile(given, 'certificate'), SECRET_MODE)
    return [name, copy]
  })
  return Object.fromEntries(reachable)
}

function newStorePort({ record }: HostSetup, { storePort = DEFAULT_STORE_PORT }: InitRequest): number {
  if (!existsSync(STORE_DIRECTORY) || record.has('store')) return storePort
  const message = `${STORE_DIRECTORY} exists, but is not the store of a first host`
  throw setupError(
    message,
    steps(
      step('If this host is an additional member of a store, use join instead.', sh`flannelette join`),
      'Otherwise move the folder away.',
    ),
  )
}

function keptStorePort({ storePort }: InitRequest): number {
  const { port } = readStoreRecord(STORE_DIRECTORY)
  if (storePort === undefined || storePort === port) return port
  throw setupError(`the store in ${STORE_DIRECTORY} has the port ${port}`, 'Omit --store-port.')
}

/** Resolves with the addresses under which other hosts may reach the store, that of the node first. */
export async function storeAddresses(
  { options, isRepeated }: HostSetup,
  { report, flags }: InitRequest,
  isNew: boolean,
): Promise<string[]> {
  const { publicIp } = options.run
  const interfaces = await readInterfaces()
  const ofHost = interfaces.flatMap(({ addresses }) => addresses)
  if (isRepeated && !isNew && Object.keys(flags).length === 0) {
    // The bridge of a container is no reason for a new certificate.
    const { address } = readStoreRecord(STORE_DIRECTORY)
    if (publicIp === undefined ? ofHost.includes(address) : formatAddress(publicIp) === address) return [address]
  }
  const underlay = await selectNodeUnderlay(options.run, 'ipv4')
  const others = interfaces.filter(({ name }) => name !== underlay.name && !isEngineBridge(name))
  if (others.length > 0 && !options.namesUnderlay) {
    const listed = others.map(({ name, addresses }) => `${name} (${addresses[0]})`).join(', ')
    report.note(`using ${underlay.name}, which has the default route; --iface selects another interface: ${listed}`)
  }
  const own = [publicIp ?? underlay.addresses[0], ...underlay.addresses].map(formatAddress)
  return [...new Set([...own, ...ofHost, ...(await readIpv6Addresses(underlay.name))])]
}

/** @param isNew false if the store has its config, unless an earlier `init` was killed before it wrote one */
async function newConfig(setup: HostSetup, request: InitRequest, isNew: boolean): Promise<string> {
  const { options } = setup
  const { network, ipv6Network, report } = request
  const backend = request.backend ?? (await chooseBackend(setup, request, isNew))
  const chosen = network ?? choosePodNetwork(isNew ? await readUsedPrefixes() : [])
  const hasIpv6Hosts = ipv6Network === undefined || !isNew || (await hasIpv6Underlay(options.run))
  if (!hasIpv6Hosts && keysOverIpv4(backend) !== null) {
    report.note('the interface has no IPv6 address, so the tunnel over IPv4 carries both families')
  }
  const text = newConfigText({ network: chosen, backend, ipv6Network, hasIpv6Hosts })
  return isNew ? withFreePorts(text, report) : text
}

async function chooseBackend(setup: HostSetup, { ipv6Network, report }: InitRequest, isNew: boolean): Promise<string> {
  // The store of a node has its config.
  if (setup.isRepeated && !isNew) return 'vxlan'
  const address = await findRoutedAddress(setup.options.run, ipv6Network !== undefined)
  if (address === undefined) return 'vxlan'
  if (isNew) {
    report.note(
      `${address} is routed on the Internet, so the network gets the backend wireguard, which encrypts; --backend selects another`,
    )
  }
  return 'wireguard'
}

export function refuseOtherConfig(
  rawConfig: string,
  { network, ipv6Network, backend }: InitRequest,
  remedy: Remedy,
): void {
  const { ipv4, ipv6, backendType } = parseNetworkConfig(rawConfig)
  const stored = ipv4 === null ? 'no IPv4' : formatPrefix(ipv4.network)
  const differs = (flag: string, given: string | undefined, has: string, advice = remedy) => {
    if (given !== undefined && given !== has)
      throw setupError(`the network exists with ${has}, not ${flag} ${given}`, advice)
  }
  differs('--network', network, stored)
  const addIpv6 = sh`flannelette network set EnableIPv6=true ${`IPv6Network=${ipv6Network}`}`
  if (ipv6 === null)
    differs(
      '--ipv6-network',
      ipv6Network,
      'no IPv6',
      steps('Omit --ipv6-network.', step('You can add IPv6 afterwards.', addIpv6)),
    )
  else differs('--ipv6-network', ipv6Network, formatPrefix(ipv6.network))
  const change = sh`flannelette network set ${`Backend.Type=${backend}`}`
  differs(
    '--backend',
    backend,
    backendType,
    steps('Omit --backend.', step('You can change the backend of all nodes afterwards.', change)),
  )
}

export async function startStore(
  setup: HostSetup,
  request: InitRequest,
  plan: Omit<StorePlan, 'directory' | 'clock'>,
  isNew: boolean,
) {
  const { clock, signal, report, isInviteOnly = false } = request
  if (isNew) setup.record.add({ kind: 'store', target: STORE_DIRECTORY })
  const hasMoved = !isNew && readStoreRecord(STORE_DIRECTORY).address !== plan.addresses[0]
  await prepareStore({ directory: STORE_DIRECTORY, ...plan, isInviteOnly, clock, signal })
  recordMemberHost(STORE_DIRECTORY)
  if (isNew) report.changed(`created the store in ${STORE_DIRECTORY}`)
  else if (!setup.isRepeated) report.note(`using the store in ${STORE_DIRECTORY}, with its network and its hosts`)
  if (hasMoved) {
    const address = plan.addresses[0]!
    report.changed(`gave the store the address ${address}`)
    report.note(
      step(
        'If a node does not find the new address by itself, point it there.',
        sh`flannelette join ${address}`,
        'that node',
      ),
    )
  }
  await startStoreServices(setup, plan.etcd)
}
