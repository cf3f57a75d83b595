// A firewall of a board refuses what it sends to its neighbour, so its device counts no message to that peer.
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

test('the pair turns to the hub', { timeout: 600_000 }, async () => {
  const namespaces = makeHomes()
  const store = temporaryDirectory()
  const files = temporaryDirectory()
  writeConfig(store, { ...CONFIG, Backend: { Type: 'wireguard', Hub: 'vps' } })
  const start = (name: HostName) => {
    const paths = { store, stateDirectory: `${files}/${name}`, subnetFile: `${files}/${name}.env` }
    const host = { ...paths, namespace: namespaces[name], address: HOSTS[name].address }
    return startDaemon(host, ['--dataplane=userspace', `--host-name=${name}`, ...wireguardFlags(host)])
  }
  const vps = start('vps')
  const anna = start('anna')
  const arno = start('arno')
  for (const daemon of [vps, anna, arno]) await daemon.ready(2)
  await untilAnswered(namespaces.anna, arno.overlayAddress, 60_000)
  const hubToArno = () => hubNameOf(anna.status!.peers.find(({ hostName }) => hostName === 'arno')!)
  await expect.poll(hubToArno, { timeout: 60_000 }).toBeUndefined()

  const rule = `ip daddr ${HOSTS.arno.address} drop`
  execIn(namespaces.anna, 'nft', `table ip cut { chain out { type filter hook output priority 0; ${rule}; }; }`)
  await expect.poll(hubToArno, { timeout: 300_000, interval: 1000 }).toBe('vps')
  await untilAnswered(namespaces.anna, arno.overlayAddress, 60_000)
})
