// Takes samples from a host of `init` or `join`: its files, the keys of its store, and what it writes for a container engine.
import { STORE_DIRECTORY } from '../../../src/setup/etcd/layout.ts'
import type { PrivateHost } from '../host/private-host.ts'
import type { Files } from './format-check.ts'

const ETCDCTL = `. ${STORE_DIRECTORY}/etcdctl.env && etcdctl --command-timeout 60s --dial-timeout 60s -w json`

/** Resolves with the regular files below a directory, without the binary data of etcd. */
export async function filesBelow(host: PrivateHost, directory: string): Promise<Files> {
  const paths = await host.sh(`find ${directory} -name data -prune -o -type f -printf '%P\\n' | sort`)
  const files: Record<string, string> = {}
  for (const path of paths.trimEnd().split('\n')) files[path] = await host.sh(`cat ${directory}/${path}`)
  return files
}

/** Runs etcdctl on the first host, and resolves with its answer. */
export async function askEtcd(host: PrivateHost, words: string) {
  return JSON.parse(await host.sh(`${ETCDCTL} ${words}`))
}

/** Resolves with how each node was admitted, by its address. */
export async function admissionsAt(first: PrivateHost): Promise<Record<string, string>> {
  const { nodes } = JSON.parse((await first.command('nodes --json')).stdout)
  return Object.fromEntries(nodes.map(({ address, admitted }) => [address, admitted]))
}

/** Returns the bytes of a key or a value in an answer of etcdctl. */
export function decoded(text = ''): Buffer {
  return Buffer.from(text, 'base64')
}

/** Resolves with the values by their keys. @param revision 0 is the present one */
export async function keysBelow(host: PrivateHost, prefix: string, revision = 0): Promise<Files> {
  const { kvs = [] } = await askEtcd(host, `get --prefix ${prefix} --rev ${revision}`)
  const keys: Record<string, string> = {}
  for (const { key, value } of kvs) keys[`${decoded(key)}`] = `${decoded(value)}`
  return keys
}

/**
 * Runs `work` while the host seems to have systemd and a container engine, for commands that get `variables`. The tests of
 * the package run the real programs. Here only the files count that flannelette writes.
 * @param script what the program of the engine does
 */
export async function withStandIn(
  host: PrivateHost,
  program: 'podman' | 'docker',
  script: string,
  work: (variables: readonly string[]) => Promise<void>,
): Promise<void> {
  await host.sh(`mkdir -p /run/bin /run/systemd/system /etc/systemd/system
echo '#!/bin/sh' | tee /run/bin/systemctl >/run/bin/${program}
cat >>/run/bin/${program} <<'END'
${script}
END
chmod +x /run/bin/*`)
  await work([`PATH=/run/bin:${process.env.PATH}`])
  await host.sh('rm -r /run/bin /run/systemd')
}
