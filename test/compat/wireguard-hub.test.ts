// A node of 0.9.0, which does not know `Backend.Hub`, in a network that has one.
// @module-tag daemon
// @module-tag wireguard-go
import { expect, type TestContext, test } from 'vitest'
import { programOf, RELEASE_0_9_0, requireBuild } from '../support/compat/releases.ts'
import { execIn } from '../support/host/own-namespace.ts'
import { temporaryDirectory } from '../support/host/temporary-directory.ts'
import { untilAnswered } from '../support/lab/answered.ts'
import { CONFIG, daemonArguments, RunningDaemon, writeConfig } from '../support/lab/daemon-under-test.ts'
import { HOSTS, type HostName, makeHomes } from '../support/lab/homes.ts'
import { wireguardFlags } from '../support/lab/wireguard-hosts.ts'

const LIMIT_MS = 90_000

async function network(old: HostName, context: TestContext) {
  const release = programOf(requireBuild(RELEASE_0_9_0, context))
  const namespaces = makeHomes()
  const store = temporaryDirectory()
  const files = temporaryDirectory()
  writeConfig(store, { ...CONFIG, Backend: { Type: 'wireguard', PersistentKeepaliveInterval: 25, Hub: 'vps' } })
  const start = (name: HostName) => {
    const paths = { store, stateDirectory: `${files}/${name}`, subnetFile: `${files}/${name}.env` }
    const host = { ...paths, namespace: namespaces[name], address: HOSTS[name].address }
    const flags = ['--dataplane=userspace', '--ip-masq', `--host-name=${name}`, ...wireguardFlags(host)]
    const argv = daemonArguments(host, flags)
    return new RunningDaemon(host, name === old ? argv.with(1, release) : argv)
  }
  const daemons = { vps: start('vps'), anna: start('anna'), cleo: start('cleo') }
  for (const daemon of Object.values(daemons)) await daemon.ready(2)
  return { namespaces, ...daemons }
}

test('behind NAT it reaches the hub, and a new node reports that it does not answer through the hub', async (context) => {
  const { namespaces, vps, anna } = await network('cleo', context)
  await untilAnswered(namespaces.cleo, vps.overlayAddress, LIMIT_MS)
  const messages = () => anna.status!.conditions!.map(({ message }) => message)
  await expect.poll(messages, { timeout: LIMIT_MS }).toEqual([expect.stringContaining('never answered through vps')])
})

test('as the hub it forwards, with its own address as the source', async (context) => {
  const { namespaces, vps, cleo } = await network('vps', context)
  const rule = `ip saddr != ${vps.overlayAddress} icmp type echo-request drop`
  execIn(namespaces.cleo, 'nft', `table ip only { chain in { type filter hook input priority 0; ${rule}; }; }`)
  await untilAnswered(namespaces.anna, cleo.overlayAddress, LIMIT_MS)
})
