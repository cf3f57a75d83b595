// `flannelette init --same-host` on a node that has lost its store: makes it the first host, with a new store that has the
// config and the leases which the node remembers.
//
// The store is complete before the host changes its role, and the node is not touched until then. So after a power cut a
// repetition either begins again, or is the usual `init` of a first host.

import { existsSync } from 'node:fs'
import { formatAddress } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { namedFew } from '../../base/text.ts'
import type { RunOptions } from '../../config/options.ts'
import { acceptsConnection } from '../../host/open-port.ts'
import { interfaceWith } from '../../host/underlay/own-address.ts'
import { identityInWords, identityOf, type Lease } from '../../model/lease/lease.ts'
import { hostIn, KnownMembers } from '../../model/state/store-members.ts'
import { joinNewStore, RUNS_ANOTHER_STORE, WHAT_A_BACKUP_ADDS } from '../../model/status/setup-remedies.ts'
import { isServing } from '../../model/status/store-health.ts'
import { RESTORE_BACKUP } from '../changes/common-steps.ts'
import type { NodeOptions } from '../changes/node-options.ts'
import { SetupRecord, setupError } from '../changes/record.ts'
import { readTlsMaterial } from '../etcd/client.ts'
import { localPort, STORE_DIRECTORY, storePorts } from '../etcd/layout.ts'
import { admitterOfRoot } from '../hosts/own-login.ts'
import {
  type FirstNode,
  type InitRequest,
  provision,
  readJoin,
  refuseOtherConfig,
  startStore,
  storeAddresses,
  warnOfReplacedHub,
} from '../init.ts'
import { newKey } from '../logins/certificates.ts'
import { rootOptions } from '../logins/root-login.ts'
import { RESPONSE_MS } from '../members/find-members.ts'
import { findEtcd } from '../members/prepare.ts'
import { type HostSetup, setUpHost } from '../node/host-setup.ts'
import { refuseBusyPorts } from '../node/preflight.ts'
import { preferNetworkOf, preferOnlyInterface, selectNodeUnderlay } from '../node/underlay.ts'
import { readAwaitedNodes } from '../node-list.ts'
import { STORE_SERVICE } from '../services/service.ts'
import { applicationWith, readConfigWrite } from './carry-over.ts'
import { readRememberedNetwork, restartWithStore, retireMember } from './change-store.ts'
import { type StoreProbe, surveyStores } from './store-survey.ts'

const STOP_MEMBER = sh`systemctl stop ${STORE_SERVICE}`

/** Asks the operator. @throws FlanneletteError `usage` if nobody can be asked */
type Agrees = (question: string, signal: AbortSignal) => Promise<boolean>

/** `--subnet` implies `--same-host`, but asks for the subnet of another host. */
export function isPromotion({ isSameHost, subnets }: InitRequest): boolean {
  // The usual `init` tells another user that it needs root.
  if (!isSameHost || subnets !== undefined || process.geteuid?.() !== 0) return false
  return SetupRecord.read()?.kind.role === 'joined'
}

/** @throws FlanneletteError `setup-failed`, and those of the store; the host is then still a node of its previous store */
export function promoteNode(request: InitRequest, agrees: Agrees): Promise<FirstNode> {
  return setUpHost('joined', request, (setup) => promote(setup, request, agrees))
}

async function promote(setup: HostSetup, request: InitRequest, agrees: Agrees): Promise<FirstNode> {
  const { options } = setup
  const { report } = request
  const { stateDirectory } = options.run
  const remembered = await readRememberedNetwork(stateDirectory, null)
  refuseOtherConfig(
    remembered.config,
    request,
    'Omit that flag. The addresses of containers depend on the existing value.',
  )
  await refuseRunningStores(options.run)
  const etcd = findEtcd()
  await confirmIfCutOff(remembered.peers, request, agrees)
  await keepInterface(options)
  const formerAddress = hostIn(options.run.etcd.endpoints[0]!)
  const addresses = await storeAddresses(setup, request, true)
  const port = request.storePort ?? Number(new URL(options.run.etcd.endpoints[0]!).port)

  if (existsSync(STORE_DIRECTORY) || setup.record.has('store')) await retireMember(setup)
  await refuseBusyPorts([...storePorts(port), localPort(port)], true)
  const isInviteOnly =
    request.isInviteOnly === true || new KnownMembers(stateDirectory).read().trust?.isInviteOnly === true
  await startStore(setup, { ...request, isInviteOnly }, { etcd, addresses, port }, true)
  await provision(setup, remembered.config)
  const access = await admitterOfRoot().admit(
    await applicationWith(remembered, remembered.peers, options.run),
    newKey(),
  )
  const join = await readJoin(request, port)
  const config = await readConfigWrite(rootOptions(STORE_DIRECTORY))

  const node = await restartWithStore(setup, access, config, 'first')
  report.changed('made this host the first host of the network')
  report.note(WHAT_A_BACKUP_ADDS)
  await warnOfReplacedHub(setup, node, remembered.config, formerAddress)
  return { ...node, join, awaited: await readAwaitedNodes(rootOptions(STORE_DIRECTORY), request) }
}

/** Checks that the node's store is lost, and not replaced yet. A second store would split the network. */
async function refuseRunningStores(options: RunOptions): Promise<void> {
  const all = await surveyStores(options, readTlsMaterial(options.etcd))
  // This host may have a member without a quorum, or the store of a command that was killed.
  const found = all.filter((probe) => interfaceWith(hostIn(probe.url)) === undefined || isServing(probe))
  const newStore = found.find(({ otherStore }) => otherStore !== undefined)
  if (newStore !== undefined && !found.some(isServing)) {
    throw setupError(
      `${hostIn(newStore.url)} ${RUNS_ANOTHER_STORE}`,
      steps(step('If that store is obsolete, stop it.', STOP_MEMBER, hostIn(newStore.url)), joinNewStore(newStore.url)),
    )
  }
  const known = new KnownMembers(options.stateDirectory).endpoints(options.etcd.endpoints)
  const runs = await Promise.all(found.map((probe) => runsStore(probe, known)))
  const members = found.filter((_, index) => runs[index]).map(({ url }) => hostIn(url))
  if (members.length === 0) return
  throw setupError(
    `the store of this node still responds at ${namedFew(members)}`,
    steps(
      step('To stay an ordinary node, use join instead.', sh`flannelette join`),
      step(
        'If the first host is lost and you have a backup, restore the backup.',
        RESTORE_BACKUP,
        'a member of the store',
      ),
      step('To replace the store and its CA, stop the store and then repeat this command.', STOP_MEMBER, 'each member'),
    ),
  )
}

/** A member on a busy host may respond late, or close the connection, so an open port is enough. */
async function runsStore({ url, state, otherStore }: StoreProbe, memberUrls: readonly string[]): Promise<boolean> {
  if (state !== 'unreachable') return true
  if (otherStore !== undefined || !memberUrls.includes(url)) return false
  return acceptsConnection(hostIn(url), Number(new URL(url).port), RESPONSE_MS)
}

/** A node that reaches no other cannot tell a lost first host from a fault of its own link. */
async function confirmIfCutOff(
  peers: readonly Lease[],
  { report, clock, transport, signal }: InitRequest,
  agrees: Agrees,
): Promise<void> {
  if (peers.length === 0) return
  // A firewall may drop echo requests to a host, and admit them in its tunnel.
  const addresses = peers.flatMap(({ attributes, tunnels }) => [identityOf(attributes), tunnels[0].subnet.address])
  const responses = await transport.askAddresses(addresses, clock)
  if ([...responses.values()].includes(true)) return
  const silent = namedFew(peers.map(({ attributes }) => identityInWords(attributes)))
  const risk = `reaches no other node (${silent}); if only its own link is down, the network will have two stores`
  const isConfirmed = await agrees(`This host ${risk}. Is the first host really lost?`, signal)
  if (!isConfirmed) throw new FlanneletteError('interrupted', 'nothing was changed')
  const remedy = step('If that happens, doctor explains how to keep one store.', sh`flannelette doctor`)
  report.warn(steps(`this host ${risk}`, remedy))
}

/** `join` has chosen the interface by the route to the lost host. A mesh VPN deletes that route with the host. */
async function keepInterface(options: NodeOptions): Promise<void> {
  // With a public address, neither function below names an interface.
  if (options.run.publicIp !== undefined) return
  const { addresses } = await selectNodeUnderlay(options.run, 'ipv4')
  options.unset('iface-can-reach')
  await preferNetworkOf(formatAddress(addresses[0]), options)
  await preferOnlyInterface(options)
}
