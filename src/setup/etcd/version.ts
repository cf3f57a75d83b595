// Which version of etcd may run a member. etcd runs a cluster at the minor version of its oldest member: an older program
// ends at its start, and only the next minor version is tested beside it (etcd's guides for upgrades).
import { FlanneletteError } from '../../base/errors.ts'
import { sanitize } from '../../base/text.ts'
import { run } from '../../host/command.ts'
import { etcdArguments } from './member-config.ts'

/** The first version with learners. */
const OLDEST = '3.4'

/** Returns the version of a program, such as `3.5.16`. @throws FlanneletteError `host-command` for one that is too old */
export async function readEtcdVersion(etcd: string): Promise<string> {
  const output = await run([...etcdArguments(etcd, '').slice(0, -1), '--version'])
  const version = /^etcd Version: (\d+\.\d+\S*)/m.exec(output)?.[1]
  if (version !== undefined && minorsAhead(version, OLDEST) >= 0) return version
  const message = `${etcd} has version ${sanitize(version ?? 'unknown')}, and the store needs ${OLDEST} or later`
  throw new FlanneletteError('host-command', message, { remedy: `Install etcd ${OLDEST} or later.` })
}

/** @param members the versions of the store's members @throws FlanneletteError `setup-failed` */
export function refuseOtherVersion(own: string, members: readonly string[]): void {
  const [oldest] = members.toSorted(minorsAhead)
  if (oldest === undefined) return
  const ahead = minorsAhead(own, oldest)
  if (ahead === 0 || ahead === 1) return
  const [major, minor] = numbersIn(oldest)
  const message = `this host has etcd ${sanitize(own)}, which is not compatible with the store's etcd ${sanitize(oldest)}`
  const remedy = `Install etcd ${major}.${minor} or ${major}.${minor + 1} on this host, or use another host.`
  throw new FlanneletteError('setup-failed', message, { remedy })
}

export function isAtLeast(version: string, other: string): boolean {
  return (minorsAhead(version, other) || numbersIn(version)[2] - numbersIn(other)[2]) >= 0
}

/** Another major version counts as far away. */
export function minorsAhead(version: string, other: string): number {
  const [major, minor] = numbersIn(version)
  const [otherMajor, otherMinor] = numbersIn(other)
  return (major - otherMajor) * 1000 + minor - otherMinor
}

function numbersIn(version: string): [major: number, minor: number, patch: number] {
  const [major = 0, minor = 0, patch = 0] = version.split('.').map((part) => Number.parseInt(part, 10))
  return [major, minor, patch]
}
