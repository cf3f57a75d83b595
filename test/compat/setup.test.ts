// A network that `init` and `join` of the last release have made: this build runs it, admits a host by its token, and leaves.
import { expect, test } from 'vitest'
import { STORE_DIRECTORY } from '../../src/setup/store/layout.ts'
import type { Files } from '../support/compat/format-check.ts'
import { jsonFacts } from '../support/compat/lab-script.ts'
import { LAST_RELEASE, programOf, requireBuild } from '../support/compat/releases.ts'
import { recordAndOpen, type StoredFormat } from '../support/compat/stored.ts'
import { OPERATOR_LINE, permissionText } from '../support/compat/stored-by-setup.ts'
import { brokenPromises } from '../support/compat/upgrade-steps.ts'
import { ip, joinedNamespaces } from '../support/host/own-namespace.ts'
import { PrivateHost } from '../support/host/private-host.ts'
import { temporaryDirectory } from '../support/host/temporary-directory.ts'

const ETCDCTL = `. ${STORE_DIRECTORY}/etcdctl.env && etcdctl --command-timeout 60s --dial-timeout 60s -w json`
/** The tests of the package run the real programs. Here only the files of `podman-network` count. */
const STAND_INS = `mkdir -p /run/bin /run/systemd/system /etc/systemd/system
printf '#!/bin/sh\\n[ "$2" != exists ]\\n' | tee /run/bin/podman >/run/bin/systemctl
chmod +x /run/bin/*`

const record = (format: StoredFormat, files: Files) => recordAndOpen(LAST_RELEASE, format, files)

/** Resolves with the regular files below a directory, without the binary data of etcd. */
async function filesBelow(host: PrivateHost, directory: string): Promise<Files> {
  const paths = await host.sh(`find ${directory} -name data -prune -o -type f -printf '%P\\n' | sort`)
  const files: Record<string, string> = {}
  for (const path of paths.trimEnd().split('\n')) files[path] = await host.sh(`cat ${directory}/${path}`)
  return files
}

/** Resolves with the keys of the store and the rights of its roles, as text. */
async function dumpOfEtcd(host: PrivateHost): Promise<string> {
  const ask = async (words: string) => JSON.parse(await host.sh(`${ETCDCTL} ${words}`))
  const decoded = (text = '') => Buffer.from(text, 'base64')
  const keys: Record<string, string> = {}
  for (const { key, value } of (await ask('get --prefix /')).kvs) keys[`${decoded(key)}`] = `${decoded(value)}`
  const roles: Record<string, string[]> = {}
  for (const role of ['join', 'node']) {
    const rights: { permType?: number; key: string; range_end?: string }[] = (await ask(`role get ${role}`)).perm
    const texts = rights.map(({ permType = 0, key, range_end }) =>
      permissionText({
        permType: ['read', 'write', 'readwrite'][permType]!,
        key: decoded(key),
        range_end: decoded(range_end),
      }),
    )
    roles[role] = texts.sort()
  }
  return JSON.stringify({ keys, roles })
}

async function statusOf(host: PrivateHost) {
  return JSON.parse((await host.command('status --json')).stdout).status
}

test('this build continues the network of `init` and `join`, with its token and containers, and `leave` restores the hosts', async (context) => {
  const program = programOf(requireBuild(LAST_RELEASE, context))
  const namespaces = joinedNamespaces()
  for (const name of namespaces) await expect.poll(() => ip('-n', name, 'link', 'show', 'eth0')).toContain('state UP')
  const first = await PrivateHost.inNamespace(namespaces[0])
  const second = await PrivateHost.inNamespace(namespaces[1])
  await second.sh(`printf '${OPERATOR_LINE}' >/etc/default/flannelette; ip netns add blue`)
  const before = [await first.state(), await second.state()]
  const oldFirst = first.withProgram(program)
  const oldSecond = second.withProgram(program)

  const init = await oldFirst.startNode('init')
  const printed = (await oldFirst.command('token')).stdout
  const [line = '', token = ''] = /join \S+ --token (\S+)/.exec(printed)!
  const join = await oldSecond.startNode(line)
  const { subnet } = (await statusOf(second)).lease
  const attached = await oldSecond.command('attach blue --json')
  expect(attached.exitCode, attached.stderr).toBe(0)

  const store = await filesBelow(first, STORE_DIRECTORY)
  const ofJoined = await filesBelow(second, '/etc/flannelette')
  await record('store of `init`', { ...store, 'printed token': printed })
  const { 'ca.pem': ca = '', 'member/client.pem': client = '', 'store.json': storeRecord = '' } = store
  await record('token', { token, 'ca.pem': ca, 'client.pem': client, 'store.json': storeRecord })
  await record('data of etcd', { 'etcd.json': await dumpOfEtcd(first) })
  const { 'setup.json': joinedRecord = '', ...credentials } = ofJoined
  await record('setup record', {
    'first/setup.json': await first.sh('cat /etc/flannelette/setup.json'),
    'joined/setup.json': joinedRecord,
  })
  await record('options block', { flannelette: await second.sh('cat /etc/default/flannelette'), ...credentials })
  await record('attached namespaces', await filesBelow(second, '/run/flannel'))

  const member = `${temporaryDirectory()}/member`
  const added = await oldFirst.command(`add-member 192.0.2.3 ${member} --json`)
  await record('folder of `add-member`', await filesBelow(first, member))

  await second.sh(STAND_INS)
  const withStandIns = [`PATH=/run/bin:${process.env.PATH}`]
  expect(await oldSecond.command('podman-network', withStandIns)).toMatchObject({ exitCode: 0 })
  await record('Podman network', {
    'podman.nft': await second.sh('cat /var/lib/flannelette/podman.nft'),
    'flannelette-podman.service': await second.sh('cat /etc/systemd/system/flannelette-podman.service'),
    'subnet.env': await second.sh('cat /run/flannel/subnet.env'),
  })
  const removed = await second.command('podman-network --remove', withStandIns)
  expect(removed.stdout + removed.stderr).toMatch(/removed flannelette-podman\.service.*podman\.nft/s)
  await second.sh('rm -r /run/bin /run/systemd')

  const repeated = ['init --json', 'token --json']
  const promised = [attached, added]
  for (const words of repeated) promised.push(await oldFirst.command(words))
  await join.interrupt()
  await init.interrupt()

  const nextInit = await first.startNode('init')
  expect(nextInit.output.stdout).toContain(line)
  await second.startNode('join')
  expect((await statusOf(second)).lease.subnet).toBe(subnet)
  await second.sh(`ip netns exec blue ping -c1 -w30 ${(await statusOf(first)).node.overlayAddress}`)
  const offered = [
    await second.command('attach blue --json'),
    await first.command(`add-member 192.0.2.3 ${member}2 --json`),
  ]
  expect(JSON.parse(offered[0]!.stdout).addresses).toEqual(JSON.parse(attached.stdout).addresses)
  for (const words of repeated) offered.push(await first.command(words))
  for (const [index, { stdout }] of promised.entries()) {
    expect(jsonFacts(stdout)).not.toEqual([])
    expect(brokenPromises(LAST_RELEASE, jsonFacts(stdout), jsonFacts(offered[index]!.stdout))).toEqual([])
  }

  expect(await second.command('leave --yes')).toMatchObject({ exitCode: 0 })
  await second.startNode(line)
  expect(await second.command('leave --yes')).toMatchObject({ exitCode: 0 })
  expect(await first.command('leave --yes --force --delete-store')).toMatchObject({ exitCode: 0 })
  await nextInit.ended
  expect([await first.state(), await second.state()]).toEqual(before)
})
