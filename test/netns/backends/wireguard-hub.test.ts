// `Backend.Hub` with wireguard-go: two boards in different homes, and a server.
// @module-tag daemon
// @module-tag wireguard-go
import { expect, test } from 'vitest'
import { hubNameOf } from '../../../src/model/status/hub.ts'
import { execIn } from '../../support/host/own-namespace.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { untilAnswered } from '../../support/lab/answered.ts'
import { CONFIG, startDaemon, writeConfig } from '../../support/lab/daemon-under-test.ts'
import { HOSTS, type HostName, makeHomes } from '../../support/lab/homes.ts'
import { wireguardFlags } from '../../support/lab/wireguard-hosts.ts'

const WAIT = { timeout: 60_000, interval: 200 }

test('two homes reach each other through the hub, with the full MTU and their true addresses', async () => {
  const namespaces = makeHomes()
  const store = temporaryDirectory()
  const files = temporaryDirectory()
  writeConfig(store, { ...CONFIG, Backend: { Type: 'wireguard', Hub: 'vps' } })
  const start = (name: HostName) => {
    const paths = { store, stateDirectory: `${files}/${name}`, subnetFile: `${files}/${name}.env` }
    const host = { ...paths, namespace: namespaces[name], address: HOSTS[name].address }
    return startDaemon(host, ['--dataplane=userspace', '--ip-masq', `--host-name=${name}`, ...wireguardFlags(host)])
  }
  const anna = start('anna')
  const cleo = start('cleo')
  await expect.poll(() => anna.status?.conditions?.map(({ code }) => code), WAIT).toContain('hub-unknown')
  const vps = start('vps')
  for (const daemon of [vps, anna, cleo]) await daemon.ready(2)
  await untilAnswered(namespaces.anna, cleo.overlayAddress, WAIT.timeout)

  const rule = `ip saddr != ${anna.overlayAddress} icmp type echo-request drop`
  execIn(namespaces.cleo, 'nft', `table ip only { chain in { type filter hook input priority 0; ${rule}; }; }`)
  const output = execIn(namespaces.anna, 'ping', '-c3', '-i0.2', '-w30', '-Mdo', '-s1392', cleo.overlayAddress)
  expect(output).toContain('ttl=63')
  expect(output).not.toContain('Redirect')

  const paths = () =>
    Object.fromEntries(anna.status!.peers.map((peer) => [peer.hostName, [peer.state, hubNameOf(peer)]]))
  await expect.poll(paths, WAIT).toEqual({ vps: ['active', undefined], cleo: ['active', 'vps'] })
  expect(anna.status!.conditions).toEqual([])
})
