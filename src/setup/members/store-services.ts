// Starts the two services of a host with a member of the store: etcd, and its keeper.
import { existsSync } from 'node:fs'
import { isIP } from 'node:net'
import { kindAt, readOwnFile } from '../../base/own-file.ts'
import { mainProgram } from '../../base/own-program.ts'
import type { RunOptions } from '../../config/options.ts'
import { attempt, run } from '../../host/command.ts'
import { hasSystemd } from '../../host/has-systemd.ts'
import { interfaceWith } from '../../host/underlay/own-address.ts'
import { KnownMembers } from '../../model/state/store-members.ts'
import { putFile } from '../changes/files.ts'
import { NodeOptions, type ReadUnitStart } from '../changes/node-options.ts'
import { exclusively, inBackground, SetupRecord } from '../changes/record.ts'
import { hasStore, STORE_DIRECTORY, storePaths } from '../etcd/layout.ts'
import { etcdArguments, readMemberConfig } from '../etcd/member-config.ts'
import type { HostSetup } from '../node/host-setup.ts'
import { Foreground } from '../services/foreground.ts'
import { KEEPER_SERVICE, type Service, STORE_SERVICE } from '../services/service.ts'
import { Systemd } from '../services/systemd.ts'
import {
  isOwnUnit,
  keeperUnit,
  storeUnit,
  unitPath,
  withCommandOf,
  withKeeperSettings,
  withStoreProtections,
} from '../services/units.ts'
import type { SetupTools } from '../setup-tools.ts'
import { isFurtherMember } from './further-member.ts'
import { type KeeperHost, keepMember } from './keeper.ts'
import { MemberAddress } from './member-address.ts'

/** Debian's etcd-server creates this user. */
const STORE_USER = 'etcd'

export function restartStore({ services }: HostSetup): Promise<void> {
  return services instanceof Foreground
    ? services.restart(STORE_SERVICE)
    : new Systemd().restartIfRunning(STORE_SERVICE)
}

export async function startStoreServices(setup: HostSetup, etcd: string): Promise<void> {
  const { member, config } = storePaths(STORE_DIRECTORY)
  const user = await storeUser()
  if (user !== null) await run(['chown', '-R', `${user.uid}:${user.gid}`, member])
  const service: Service = { name: STORE_SERVICE, argv: etcdArguments(etcd, config), variables: {}, user }
  await setup.start(service, () => storeUnit(service, member))
  const { services, request } = setup
  if (services instanceof Foreground) {
    const restartEtcd = () => restartStore(setup)
    const log = request.report.note
    services.accompany(STORE_SERVICE, (signal) =>
      runKeeper(request.readUnitStart, { ...request, restartEtcd, log, signal }),
    )
  } else {
    // After an upgrade that ran no script, a keeper without a gate may still run.
    if (await renewKeeperUnit(setup.record)) await services.stop(KEEPER_SERVICE)
    await setup.start(keeperService(), () => keeperUnit(keeperService()))
  }
}

function keeperService(): Service {
  return { name: KEEPER_SERVICE, argv: [process.execPath, mainProgram(), 'keep-store'], variables: {}, user: null }
}

/** `id` asks the same databases as `getent`, which BusyBox lacks. */
async function storeUser(): Promise<Service['user']> {
  const { stdout } = await attempt(['id', STORE_USER])
  const [, uid, gid] = /^uid=(\d+)\S* gid=(\d+)/.exec(stdout) ?? []
  return uid === undefined ? null : { name: STORE_USER, uid: Number(uid), gid: Number(gid) }
}

/** Keeps the member of this host until the signal. */
export function runKeeper(
  readUnitStart: ReadUnitStart,
  parts: Pick<KeeperHost, 'restartEtcd' | 'log' | 'signal'> & SetupTools,
): Promise<void> {
  const options = (): RunOptions => new NodeOptions(readUnitStart).run
  const address = new MemberAddress(STORE_DIRECTORY, parts.clock)
  return keepMember({
    ...parts,
    directory: STORE_DIRECTORY,
    exclusively: inBackground,
    wantedAddress: (present) => address.wanted(present, options()),
    addressState: () => address.state(readMemberConfig(STORE_DIRECTORY).address),
    nodeEtcd: () => nodeEtcd(options()),
  })
}

/** Returns the options of the node's client, with the endpoints of all members that it knows. */
export function nodeEtcd({ etcd, stateDirectory }: RunOptions): RunOptions['etcd'] {
  return { ...etcd, endpoints: new KnownMembers(stateDirectory).endpoints(etcd.endpoints) }
}

/** Returns whether an interface with a carrier has the address. A name is the operator's to keep right. */
export function isOwnAddress(address: string): boolean {
  return isIP(address) === 0 || interfaceWith(address) !== undefined
}

/** Records a further member that was set up by hand, so that `leave` can end it. */
export function recordMember(record: SetupRecord): void {
  if (!isFurtherMember(STORE_DIRECTORY) || record.has('store')) return
  const unit = unitPath(STORE_SERVICE)
  if (!existsSync(unit)) return
  record.add({ kind: 'store', target: STORE_DIRECTORY, isAdopted: true })
  if (isOwnUnit(readOwnFile(unit))) record.add({ kind: 'file', target: unit, previous: null })
  record.add({ kind: 'enabled', target: STORE_SERVICE })
  record.add({ kind: 'started', target: STORE_SERVICE })
  record.commit()
}

/** The unit names Node and this program by their paths, which differ between the packages. */
function renewKeeperUnit(record: SetupRecord): Promise<boolean> {
  return renewUnit(KEEPER_SERVICE, record, (unit) => withKeeperSettings(withCommandOf(keeperService(), unit)))
}

/** Edits a unit that `init` or `join` has written. Resolves with whether it has changed. */
async function renewUnit(name: string, record: SetupRecord, edit: (unit: string) => string): Promise<boolean> {
  const path = unitPath(name)
  if (kindAt(path) !== 'regular file') return false
  const unit = readOwnFile(path)
  if (!isOwnUnit(unit) || !putFile(record, path, edit(unit))) return false
  record.commit()
  await new Systemd().reload()
  return true
}

/** Writes and enables a unit outside of `init` and `join`, and records it for `leave`. The caller starts it. */
async function installUnit(record: SetupRecord, name: string, unit: string): Promise<void> {
  putFile(record, unitPath(name), unit)
  record.add({ kind: 'enabled', target: name })
  record.add({ kind: 'started', target: name })
  record.commit()
  const systemd = new Systemd()
  await systemd.reload()
  await systemd.enable(name)
}

/** For the package: runs the installed version's keeper on a host with a member, also if its setup has no such unit yet. */
export function upgradeKeeper(): Promise<void> {
  return exclusively(async () => {
    const record = SetupRecord.read()
    if (record?.kind.manager !== 'systemd' || !hasSystemd()) return
    if (!(record.kind.role === 'first' ? hasStore(STORE_DIRECTORY) : isFurtherMember(STORE_DIRECTORY))) return
    recordMember(record)
    const systemd = new Systemd()
    if (!(await systemd.knows(KEEPER_SERVICE))) {
      await installUnit(record, KEEPER_SERVICE, keeperUnit(keeperService()))
    }
    await renewKeeperUnit(record)
    await renewUnit(STORE_SERVICE, record, withStoreProtections)
    if (!(await systemd.isEnabled(KEEPER_SERVICE))) return
    await systemd.stop(KEEPER_SERVICE)
    await systemd.start({ name: KEEPER_SERVICE })
  })
}
