// The parts of `join` and `leave` for a host that runs a further member of the store.

import { existsSync } from 'node:fs'
import { formatAddress } from '../../../dataplane/index.ts'
import type { Clock } from '../../base/clock.ts'
import { removeEmptyDirectory } from '../../base/directories.ts'
import { inOneLine } from '../../base/errors.ts'
import { FIRST_HOST, placeholder, type Remedy, sh, step, steps } from '../../base/remedy.ts'
import type { EtcdOptions } from '../../config/etcd-options.ts'
import type { RunOptions } from '../../config/options.ts'
import { KnownMembers } from '../../model/state/store-members.ts'
import { RESTORE_BACKUP } from '../changes/common-steps.ts'
import { setupError } from '../changes/record.ts'
import type { Report } from '../changes/report.ts'
import { readPortFacts, refuseClosedStorePorts, requireConnectedMember, STORE_PORTS_CHECK } from '../closed-ports.ts'
import { isWrongPassword, withCalls, withEtcd } from '../etcd/client.ts'
import { hasStore, localPort, STORE_DIRECTORY, storePaths, storePorts } from '../etcd/layout.ts'
import { readMembers } from '../etcd/member-keys.ts'
import { keyIdOf, memberOptions, readMemberCertificate } from '../logins/member-login.ts'
import { rootOptions } from '../logins/root-login.ts'
import { readTrust } from '../logins/trust.ts'
import { openFirewall } from '../node/firewall.ts'
import type { HostSetup } from '../node/host-setup.ts'
import { refuseBusyPorts } from '../node/preflight.ts'
import { awaitService } from '../node/readiness.ts'
import { STORE_SERVICE } from '../services/service.ts'
import {
  checkMember,
  installMember,
  isFurtherMember,
  isMemberFolder,
  type ListedMember,
  leaveStore,
  readMemberFolder,
  removeMemberFiles,
  unknownMember,
  wasExpelled,
} from './further-member.ts'
import { detectClone, recordMemberHost } from './member-host.ts'
import { promoteMember, warnOfTwoMembers } from './membership.ts'
import { findEtcd } from './prepare.ts'
import { isOwnAddress, nodeEtcd, recordMember, startStoreServices } from './store-services.ts'

/** Starts the member of a host that has one. The store need not answer. */
export async function resumeMember(setup: HostSetup): Promise<void> {
  recordMember(setup.record)
  if (!setup.record.has('store') || !isFurtherMember(STORE_DIRECTORY)) return
  const { isSameHost, report } = setup.request
  const cloneError = await detectClone(STORE_DIRECTORY, { isConfirmed: isSameHost })
  if (cloneError !== null) {
    if (isSameHost) throw cloneError
    return report.warn(inOneLine(cloneError))
  }
  if (isSameHost) recordMemberHost(STORE_DIRECTORY)
  await startStoreServices(setup, findEtcd())
}

/** Runs the member of a folder of `add-member` on this host, makes it vote, and removes the folder. */
export async function becomeMember(setup: HostSetup, folder: string): Promise<void> {
  const { report } = setup.request
  const etcd = findEtcd()
  const isNew = !isFurtherMember(STORE_DIRECTORY)
  // A repetition finds the member in its place, and the folder removed.
  const source = isNew || isMemberFolder(folder) ? folder : STORE_DIRECTORY
  const node = nodeEtcd(setup.options.run)
  const written = readMemberFolder(source, node)
  if (existsSync(STORE_DIRECTORY) && (isNew || keyIdIn(source) !== keyIdIn(STORE_DIRECTORY))) {
    const remedy = isNew
      ? 'Move that folder away.'
      : step('To replace that member, remove it first.', sh`flannelette leave --member-only`)
    throw setupError(`${STORE_DIRECTORY} already holds another member or store`, remedy)
  }
  const login = memberOptions(source, node)
  const member = await checkMember(written, login, node, etcd)
  if (isNew) {
    await refuseNewMember(member, setup.options.run)
    await openFirewall(setup, member.port)
    if (checksPorts(setup)) refuseClosedStorePorts(await readPortFacts(setup.options.run.stateDirectory), member.port)
    setup.record.add({ kind: 'store', target: STORE_DIRECTORY })
    installMember(folder, STORE_DIRECTORY, member, (await withCalls(node, readTrust)).trust)
    recordMemberHost(STORE_DIRECTORY)
    report.changed(`created the member in ${STORE_DIRECTORY}`)
  } else if (!setup.record.has('store')) {
    setup.record.add({ kind: 'store', target: STORE_DIRECTORY })
    setup.record.commit()
  }
  await startStoreServices(setup, etcd)
  if (member.isLearner) await promote(setup, login, member)
  // From here on the store counts on this member, so no failure may undo it.
  setup.record.commit()
  if (source !== STORE_DIRECTORY) {
    removeMemberFiles(source)
    for (const directory of [storePaths(source).member, source]) removeEmptyDirectory(directory)
    report.changed(`removed the copy in ${source}`)
  }
  // The member is in place, so a store that is busy with its new member costs only this hint.
  warnOfTwoMembers(await withEtcd(login, readMembers).catch(() => []), report)
}

function checksPorts({ request }: HostSetup): boolean {
  return !request.ignoredChecks.includes(STORE_PORTS_CHECK)
}

function keyIdIn(directory: string): string {
  return keyIdOf(readMemberCertificate(directory))
}

async function refuseNewMember(member: ListedMember, { publicIp }: RunOptions): Promise<void> {
  const { address, hasStarted, port } = member
  if (!isOwnAddress(address) && (publicIp === undefined || formatAddress(publicIp) !== address)) {
    const message = `the folder is for the host with the address ${address}, which this host does not have`
    throw setupError(
      message,
      steps(
        `Copy the folder to ${address}.`,
        step(
          'Or write a new folder for an address of this host.',
          sh`flannelette add-member ${placeholder('ADDRESS')} ${placeholder('NEW_FOLDER')}`,
          FIRST_HOST,
        ),
      ),
    )
  }
  if (hasStarted) throw unknownMember(member)
  await refuseBusyPorts([...storePorts(port), localPort(port)])
}

async function promote(setup: HostSetup, login: EtcdOptions, { id, address, port }: ListedMember): Promise<void> {
  const { report, clock } = setup.request
  try {
    await awaitService(setup.serviceWait, STORE_SERVICE, async () => {
      if (checksPorts(setup)) requireConnectedMember(port)
      await promoteMember(login, id)
    })
  } catch (error) {
    // The promotion may have happened without a response. A member that votes must leave before its data go.
    await leaveStore(STORE_DIRECTORY, login, clock).then(
      () =>
        report.note(
          step(
            'To try again, write a new folder.',
            sh`flannelette add-member ${address} ${placeholder('NEW_FOLDER')}`,
            FIRST_HOST,
          ),
        ),
      () => {
        setup.record.commit()
        report.warn(
          steps(
            'the member stays, because the store does not answer',
            step('Repeat this command, or remove the member.', sh`flannelette leave --member-only`),
          ),
        )
      },
    )
    throw error
  }
  report.changed(`made ${address} a voting member of the store`)
}

/**
 * Takes the member of this host out of the store, before `leave` deletes its data.
 * @param node `null` unless the host has a node of this store
 * @throws FlanneletteError `setup-failed` if that fails, unless `isForced`
 */
export async function withdrawMember(
  node: RunOptions | null,
  { isForced, report, clock }: Readonly<{ isForced: boolean; report: Report; clock: Clock }>,
): Promise<void> {
  const isFirst = hasStore(STORE_DIRECTORY)
  try {
    const login = loginToLeave(node)
    if (!isFirst && (await wasExpelled(STORE_DIRECTORY, login))) return
    const cloneError = (await detectClone(STORE_DIRECTORY)) ?? (await detectCloneOfMovedMember(login))
    if (cloneError !== null) {
      report.note(`${cloneError.message}; the store keeps that member`)
      return
    }
    const staying = await leaveStore(STORE_DIRECTORY, login, clock)
    if (staying === null) return
    report.changed('removed this host from the members of the store')
    warnOfTwoMembers(staying, report)
  } catch (error) {
    const knownMembers = node === null ? 0 : new KnownMembers(node.stateDirectory).read().members.length
    const warning = planFailedWithdrawal(error as Error, { isFirst, knownMembers, isForced })
    if (warning !== null) report.warn(warning)
  }
}

/**
 * Decides whether the data of a member that could not leave may be deleted. Returns the warning for that, if it needs one.
 * @throws FlanneletteError `setup-failed` if they must stay
 */
export function planFailedWithdrawal(
  cause: Error,
  member: Readonly<{ isFirst: boolean; knownMembers: number; isForced: boolean }>,
): Remedy | null {
  const { isFirst, knownMembers, isForced } = member
  // The only member need not run to be deleted.
  if (isFirst && knownMembers < 2) return null
  const message = `this host stays a member of the store: ${cause.message}`
  if (!isForced)
    throw setupError(message, 'Start the other members. Or add --force, which may cost the store its quorum.')
  const address = placeholder('ADDRESS')
  const remedy = isFirst
    ? step('To remove this host from the store, restore a backup.', RESTORE_BACKUP, 'another member')
    : steps(
        step(
          'If the first host still lists this member, remove it.',
          sh`flannelette remove-node ${address}`,
          FIRST_HOST,
        ),
        step('Or replace it.', sh`flannelette add-member ${address} ${placeholder('NEW_FOLDER')}`, FIRST_HOST),
      )
  return steps(message, remedy)
}

/** A copy may have the address that its original had when the disk was copied. */
async function detectCloneOfMovedMember(login: EtcdOptions): Promise<Error | null> {
  const members = await withEtcd(login, readMembers).catch((error: unknown) => {
    if (isWrongPassword(error)) return [] // `leaveStore` finds out why
    throw error
  })
  const listed = members.find(({ keyId }) => keyId === keyIdIn(STORE_DIRECTORY))
  return listed === undefined ? null : detectClone(STORE_DIRECTORY, { listedAddress: listed.address })
}

function loginToLeave(node: RunOptions | null): EtcdOptions {
  if (hasStore(STORE_DIRECTORY)) return rootOptions(STORE_DIRECTORY)
  if (node === null) throw new Error('only a host that has joined can reach the store')
  return memberOptions(STORE_DIRECTORY, nodeEtcd(node))
}
