// Two hosts of version 0.3.0 with all their files, including the data of etcd 3.4, as they were when their services had stopped.
// host1 (192.0.2.1) has run `init`. host2 (192.0.2.2) has run `join`, and has a voting member that its operator has started by
// hand, as the manual of that version says. The certificates never expire, and the keys belong to no other network.
//
// - without systemd: host2 had a line of the operator in its options. `folder` is an unused result of `add-member 192.0.2.3`.
// - with systemd: the hosts had Debian 12 and the .deb, and have also run `podman-network`.
import { run } from '../../../src/host/command.ts'
import { RECORDINGS } from './releases.ts'

interface Printed {
  /** The arguments of the command that `init` has printed. */
  readonly join: string
  /** Those of host1 and host2. */
  readonly subnets: readonly string[]
}

/** Returns the path of an archive with the folders `host1` and `host2`. */
export function archiveOfHosts(kind: 'with-systemd' | 'without-systemd'): string {
  return `${RECORDINGS}/whole-hosts/0.3.0-${kind}.tar.gz`
}

/**
 * Returns the commands that give a host its files. tar also sets the mode of each folder that it unpacks, and a PrivateHost shares
 * / and /var with the machine. So only the contents of /etc and /var/lib are unpacked.
 */
export function restoreCommand(archive: string, host: string): string {
  return `tar -xpf ${archive} -C /etc --strip-components=2 ${host}/etc
tar -xpf ${archive} -C /var/lib --strip-components=3 ${host}/var/lib`
}

export async function printedIn(archive: string): Promise<Printed> {
  return JSON.parse(await run(['tar', '-xOf', archive, 'printed.json']))
}
