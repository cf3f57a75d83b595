// The etcd of Debian 12 and that of Debian 13, whichever of them this machine has. debian-etcd.sh unpacks them.

export type EtcdVersion = '3.4' | '3.5'

/** Returns the folder with `etcd` and `etcdctl`, and from 3.5 on `etcdutl`. */
export function etcdFolder(version: EtcdVersion): string {
  return `/var/cache/flannelette-test/etcd-${version}`
}
