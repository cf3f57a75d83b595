// The formats that began with version 0.11.0. The programs of the last release write them, and this build opens them.
// @module-tag root
// @module-tag daemon
import { readdirSync } from 'node:fs'
import { expect, onTestFinished, type TestContext, test } from 'vitest'
import { endProcesses, identify } from '../../src/host/process.ts'
import { LAST_RELEASE, programOf, requireBuild } from '../support/compat/releases.ts'
import { filesIn, formatsOf, recordAndOpen, type StoredFormat } from '../support/compat/stored.ts'
import { ENDPOINTS, PORT_HOLDER } from '../support/compat/stored-ports.ts'
import { NamespaceSocket } from '../support/host/namespace-socket.ts'
import { twoPrivateHosts } from '../support/host/setup-steps.ts'
import { temporaryDirectory } from '../support/host/temporary-directory.ts'
import { untilAnswered } from '../support/lab/answered.ts'
import { CONFIG, daemonArguments, RunningDaemon, twoHosts, writeConfig } from '../support/lab/daemon-under-test.ts'
import { HOSTS, type HostName, makeHomes } from '../support/lab/homes.ts'
import { wireguardFlags } from '../support/lab/wireguard-hosts.ts'
import { NamedNode, storeWith } from '../support/names/named-node.ts'

const PATIENTLY = { timeout: 120_000, interval: 200 }
const { version } = LAST_RELEASE

/** Returns the program of the last release; skips the test unless that release writes the format. */
function writerOf(format: StoredFormat, context: TestContext): string {
  context.skip(!formatsOf(LAST_RELEASE).includes(format), `not applicable: version ${version} lacks the format`)
  return programOf(requireBuild(LAST_RELEASE, context))
}

test(`a node of ${version} whose change waits for a port records the port, and its status has steps`, async (context) => {
  const program = writerOf('port that a change waits for', context)
  const [host] = twoHosts()
  const daemon = new RunningDaemon(host, daemonArguments(host, ['--apply-config']).with(1, program))
  await daemon.ready(0)
  NamespaceSocket.udp(host.namespace, { from: ['0.0.0.0', 4789] })
  writeConfig(host.store, { ...CONFIG, Backend: { ...CONFIG.Backend, Port: 4789 } })

  const codes = () => daemon.status?.conditions?.map(({ code }) => code)
  await expect.poll(codes, PATIENTLY).toContain('tunnel-port-busy')
  const { stateDirectory } = host
  await recordAndOpen(LAST_RELEASE, 'status', filesIn(stateDirectory, ['status.json']))
  await recordAndOpen(LAST_RELEASE, 'port that a change waits for', filesIn(stateDirectory, ['busy-port.json']))
})

test(`a server of ${version} records its peer behind NAT`, { tags: ['wireguard-go'] }, async (context) => {
  const program = writerOf('endpoints of WireGuard peers', context)
  const namespaces = makeHomes()
  const store = temporaryDirectory()
  const files = temporaryDirectory()
  writeConfig(store, { ...CONFIG, Backend: { Type: 'wireguard', PersistentKeepaliveInterval: 25 } })
  const start = (name: HostName) => {
    const paths = { store, stateDirectory: `${files}/${name}`, subnetFile: `${files}/${name}.env` }
    const host = { ...paths, namespace: namespaces[name], address: HOSTS[name].address }
    const flags = ['--dataplane=userspace', `--host-name=${name}`, ...wireguardFlags(host)]
    return new RunningDaemon(host, daemonArguments(host, flags).with(1, program))
  }
  const [server, peer] = [start('vps'), start('anna')]
  for (const daemon of [server, peer]) await daemon.ready(1)
  await untilAnswered(namespaces.anna, server.overlayAddress, PATIENTLY.timeout)

  await expect.poll(() => readdirSync(`${files}/vps`), PATIENTLY).toContain(ENDPOINTS)
  await recordAndOpen(LAST_RELEASE, 'endpoints of WireGuard peers', filesIn(`${files}/vps`, [ENDPOINTS]))
})

test(`the name service of ${version} records the DNS server of its host`, { tags: ['dnsmasq'] }, async (context) => {
  const program = writerOf('holder of port 53', context)
  const [host] = await twoPrivateHosts()
  const node = await new NamedNode(host.withProgram(program), 'one').start(storeWith({ Type: 'vxlan' }), 'docker')
  const pid = await host.sh('dnsmasq --conf-file=/dev/null --no-resolv --pid-file=/run/own.pid; cat /run/own.pid')
  const server = identify(Number(pid))!
  onTestFinished(() => endProcesses([server], PATIENTLY.timeout))

  expect((await node.startNames()).isRunning).toBe(false)
  await recordAndOpen(LAST_RELEASE, 'holder of port 53', filesIn(host.pathOf('/'), [PORT_HOLDER]))
})
