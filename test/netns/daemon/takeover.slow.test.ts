// `flannelette run --take-over` on the real kernel. Other backends and failing successors are in test/long/daemon/.
// @module-tag daemon
// @module-tag socket-buffers
import { expect, test } from 'vitest'
import { holdFileLock } from '../../../src/base/file-lock.ts'
import { REGISTRY_DIRECTORY, readRecords } from '../../../src/model/instances/registry.ts'
import { askStatus } from '../../../src/model/instances/status-source.ts'
import { networkStateOf } from '../../support/lab/daemon-under-test.ts'
import { pingedNode, replace } from '../../support/scenarios/takeover.ts'

test('a successor has device, lease, lock, record and local socket of the daemon, and no ping is lost', async () => {
  const { host, first, successor, lost } = await pingedNode(['--on-exit', 'remove'])
  const { node, lease } = first.status!
  const network = networkStateOf(host)
  const second = await replace(first, successor())
  expect(await lost()).toEqual([])
  expect([...first.warnings, ...second.warnings]).toEqual([])
  expect(networkStateOf(host)).toEqual(network)
  const expected = { pid: second.pid, state: 'ready', node, lease: { revision: lease?.revision } }
  expect(await askStatus(`${host.stateDirectory}/api.sock`)).toMatchObject(expected)
  expect(second.status).toMatchObject(expected)
  expect(await holdFileLock(`${host.stateDirectory}/lock`, 0)).toBeNull()
  const records = async () =>
    (await readRecords(REGISTRY_DIRECTORY)).filter((one) => one.subnetFile === host.subnetFile)
  expect(await records()).toMatchObject([{ pid: second.pid, number: 1, identities: [{ publicIp: host.address }] }])

  expect(await second.end('SIGTERM')).toMatchObject({ exitCode: 0 })
  expect(networkStateOf(host).links).not.toContain('flannel.1')
  expect(await records()).toEqual([])
})
