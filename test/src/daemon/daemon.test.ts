// The store that the daemon opens. Its reads of etcd are replaced, so it makes no connection.
import { expect, onTestFinished, test, vi } from 'vitest'
import { silentLog } from '../../../src/base/log.ts'
import { runOptions } from '../../../src/config/options.ts'
import { openStore } from '../../../src/daemon/daemon.ts'
import { EtcdConnection } from '../../../src/daemon/store/etcd/connection.ts'
import { StateDirectory } from '../../../src/model/state/state-directory.ts'
import { flagValues } from '../../support/commands/operator-input.ts'
import { stubStore } from '../../support/etcd/stub-etcd.ts'
import { CONFIG } from '../../support/host/agent-host.ts'
import { hostLease } from '../../support/host/peer-lease.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

test('it keeps the PSK of the node when etcd goes back to an earlier config', async () => {
  const { etcd, clock } = stubStore()
  const range = vi.spyOn(EtcdConnection.prototype, 'range')
  onTestFinished(() => range.mockRestore())
  const key = { from: '/coreos.com/network/config', to: null }
  const withoutKey = CONFIG.replace('vxlan', 'wireguard')
  const withKey = withoutKey.replace('"wireguard"', `"wireguard","PSK":"${'q'.repeat(42)}A="`)
  etcd.put(key.from, withoutKey)
  const backup = await etcd.range(key)
  etcd.put(key.from, withKey)
  range.mockResolvedValue(await etcd.range(key))

  const directory = temporaryDirectory()
  const options = runOptions(flagValues({ 'state-dir': directory, 'etcd-endpoints': 'http://127.0.0.1:1' }))
  const store = await openStore(options, silentLog, clock, 'daemon')
  onTestFinished(() => store.close())
  const config = await store.readNetworkConfig()
  new StateDirectory(directory, silentLog, store.locations).writeLease({ lease: hostLease(1), config })
  range.mockResolvedValue(backup)
  expect(await store.readNetworkConfig()).toBe(withKey)
})
