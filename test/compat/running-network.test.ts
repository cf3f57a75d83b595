// The formats that began with version 0.4.0. A release writes them, and this build opens them and continues the network.
import { readdirSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { STORE_DIRECTORY } from '../../src/setup/store/etcd/layout.ts'
import type { Files } from '../support/compat/format-check.ts'
import { askEtcd, filesBelow, keysBelow, withStandIn } from '../support/compat/host-samples.ts'
import { jsonFacts } from '../support/compat/lab-script.ts'
import { programOf, RELEASE_0_4_0, requireBuild, withLastRelease } from '../support/compat/releases.ts'
import { filesIn, recordAndOpen, type StoredFormat } from '../support/compat/stored.ts'
import { EMPTY_DOCKER, MOVED_ADDRESS } from '../support/compat/stored-by-network.ts'
import { brokenPromises } from '../support/compat/upgrade-steps.ts'
import type { PrivateHost } from '../support/host/private-host.ts'
import { expectPing, twoPrivateHosts } from '../support/host/setup-steps.ts'
import { temporaryDirectory } from '../support/host/temporary-directory.ts'
import { CONFIG, daemonArguments, RunningDaemon, twoHosts, writeConfig } from '../support/lab/daemon-under-test.ts'

const NETWORK = '/coreos.com/network'
const REQUESTS = '/flannelette/certificate-requests/'

/** Resolves with the JSON text of a command that must succeed. */
async function resultOf(host: PrivateHost, line: string, variables?: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await host.command(`${line} --json`, variables)
  expect(exitCode, stderr).toBe(0)
  return stdout
}

/** Resolves with the fields that the commands of the first host print. Together they leave the network as it was. */
async function factsOfCommands(first: PrivateHost, backup: string): Promise<string[]> {
  const lines = [
    'invite guest',
    'nodes',
    'remove-node guest --yes',
    'network show',
    'network set Backend.MTU=1300 --dry-run',
    'network undo --dry-run',
    `backup ${backup}`,
  ]
  const facts: string[] = []
  for (const line of lines) facts.push(...jsonFacts(await resultOf(first, line)).map((fact) => `${line}: ${fact}`))
  return facts
}

/** Resolves with the keys that have one of these beginnings, as the file of a sample. */
async function etcdFile(host: PrivateHost, ...prefixes: string[]): Promise<Files> {
  const pairs = Object.entries(await keysBelow(host, '/'))
  const chosen = pairs.filter(([key]) => prefixes.some((prefix) => key.startsWith(prefix)))
  return { 'etcd.json': JSON.stringify(Object.fromEntries(chosen)) }
}

/** Returns the file of a build that defines a function. The package does not export it, so it may move between releases. */
function storeModuleWith(root: string, name: string): string {
  const folder = `${root}/dist/src/setup/store`
  const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((path) => `${folder}/${path}`)
  const found = paths.filter((path) => path.endsWith('.js') && readFileSync(path, 'utf8').includes(`function ${name}(`))
  expect(found, `the files that define ${name}`).toHaveLength(1)
  return found[0]!
}

/**
 * Resolves with a member's request for a certificate, and the answer of the first host's keeper. A real move would take
 * three members, so the function of the build that a moving member calls is run by itself. It deletes its key in the end,
 * and etcd's earlier revisions still have both values.
 */
async function requestAndAnswer(first: PrivateHost, root: string, member: string): Promise<Files> {
  const revision = async (): Promise<number> => (await askEtcd(first, `get ${REQUESTS}`)).header.revision
  const start = await revision()
  await first.sh(`${process.execPath} --input-type=module <<'END'
import { requestCertificate } from '${storeModuleWith(root, 'requestCertificate')}'
import { rootOptions } from '${storeModuleWith(root, 'rootOptions')}'
await requestCertificate('${member}', rootOptions('${STORE_DIRECTORY}'), '${MOVED_ADDRESS}', new AbortController().signal)
END`)
  const end = await revision()
  const states = new Set<string>()
  for (let at = start; at <= end; at++) states.add(JSON.stringify(await keysBelow(first, REQUESTS, at)))
  const [, request = '', answer = ''] = states
  return { 'request.json': request, 'answer.json': answer }
}

test.for(withLastRelease(RELEASE_0_4_0))('a change that version $version has on trial', async (release, context) => {
  const root = requireBuild(release, context)
  const [host] = twoHosts()
  const copies = temporaryDirectory()
  const runWith = async (PostStartupCommand: string) => {
    writeConfig(host.store, { ...CONFIG, Backend: { Type: 'extension', PostStartupCommand } })
    const daemon = new RunningDaemon(host, daemonArguments(host).with(1, programOf(root)))
    await daemon.ready(0)
    await daemon.end('SIGTERM')
  }
  await runWith('true')
  // The record exists only during the start, so a command of that start copies it.
  await runWith(`cp ${host.stateDirectory}/change.json ${host.stateDirectory}/lease.json ${copies}`)
  await recordAndOpen(release, 'change on trial', filesIn(copies, ['change.json', 'lease.json']))
})

test.for(withLastRelease(RELEASE_0_4_0))(
  'this build continues a network of $version with an invited host from its backup',
  async (release, context) => {
    const root = requireBuild(release, context)
    const record = (format: StoredFormat, files: Files) => recordAndOpen(release, format, files)
    const hosts = await twoPrivateHosts()
    const first = hosts[0].withProgram(programOf(root))
    const second = hosts[1].withProgram(programOf(root))
    const files = temporaryDirectory()
    const init = await first.startNode('init')
    const {
      'ca.pem': ca = '',
      'ca.key': caKey = '',
      'store.json': store = '',
    } = await filesBelow(first, STORE_DIRECTORY)

    const { address, token } = JSON.parse(await resultOf(first, 'invite db1'))
    const invited = await etcdFile(first, '/flannelette/hosts/', `${NETWORK}/subnets/`)
    await record('invitation', { token, 'ca.pem': ca, 'store.json': store, ...invited })
    await record('record of an invitation', invited)
    const join = await second.startNode(`join ${address} --token ${token}`)
    await record('holder in etcd', await etcdFile(first, `${NETWORK}/subnets/`, `${NETWORK}/names/`))
    const knownMembers = () => second.sh('cat /var/lib/flannelette/store-members.json || true')
    await expect.poll(knownMembers).toContain('https://')
    await record('known members', { 'store-members.json': await knownMembers() })

    await resultOf(first, `add-member 192.0.2.3 ${files}/member`)
    const member = filesIn(`${files}/member`, ['member/server.pem', 'member/server.key', 'member/ca.pem'])
    await record('members in etcd', {
      ...(await etcdFile(first, '/flannelette/members/')),
      'member/server.pem': member['member/server.pem']!,
    })
    const exchange = await requestAndAnswer(first, root, `${files}/member`)
    await record('request of a member', { ...exchange, ...member, 'ca.pem': ca, 'ca.key': caKey })

    await withStandIn(second, 'docker', EMPTY_DOCKER, async (variables) => {
      await resultOf(second, 'docker-network', variables)
      await record('Docker network', {
        'docker-network': await second.sh('cat /var/lib/flannelette/docker-network'),
        'flannelette-docker.service': await second.sh('cat /etc/systemd/system/flannelette-docker.service'),
        'arguments of docker': await second.sh('cat /run/bin/arguments'),
        'subnet.env': await second.sh('cat /run/flannel/subnet.env'),
      })
      const removed = await resultOf(hosts[1], 'docker-network --remove', variables)
      expect(JSON.parse(removed).changes).toEqual(['removed flannelette-docker.service'])
    })

    const before = (await keysBelow(first, `${NETWORK}/config`))[`${NETWORK}/config`]!
    await resultOf(first, 'network set Backend.MTU=1400')
    await record('last change of the config', {
      ...(await etcdFile(first, `${NETWORK}/config`)),
      'config before': before,
    })

    await resultOf(first, `backup ${files}/backup`)
    await record('backup', { 'backup in base64': readFileSync(`${files}/backup`, 'base64') })

    const promised = await factsOfCommands(first, `${files}/again`)
    expect(promised).toContain('nodes: .nodes[].admitted is a string')
    expect(brokenPromises(promised, await factsOfCommands(hosts[0], `${files}/again`))).toEqual([])

    await join.interrupt()
    await init.interrupt()
    await first.sh(`rm -r ${STORE_DIRECTORY}`)
    await hosts[0].startNode(`init --restore ${files}/backup`)
    expect(JSON.parse(await resultOf(hosts[0], 'invite db1')).token).toBe(token)
    await hosts[1].startNode('join')
    await expectPing(hosts[1], hosts[0])
  },
)
