// The key with which a node asks a store that does not know it. The files of the host are in memory.
import { expect, test, vi } from 'vitest'
import { type Admitter, obtainLogin } from '../../../../src/setup/hosts/own-login.ts'
import type { HostSetup } from '../../../../src/setup/node/host-setup.ts'
import { hostLease } from '../../../support/host/peer-lease.ts'

const files = vi.hoisted(() => new Map<string, string>())

vi.mock('../../../../src/base/own-file.ts', () => ({
  readOwnFile: (path: string) => files.get(path),
  removeOwnFile: (path: string) => files.delete(path),
}))
vi.mock('../../../../src/setup/etcd/layout.ts', () => ({
  writePrivateFile: (path: string, text: string) => files.set(path, text),
}))
vi.mock('../../../../src/model/state/state-directory.ts', () => ({
  StateDirectory: class {
    readLease = () => ({ lease: hostLease(1), isLost: false, machine: null })
  },
}))
vi.mock('../../../../src/setup/hosts/same-host.ts', () => ({ findSuccession: () => null, changeSubnets() {} }))
vi.mock('../../../../src/setup/node-list.ts', () => ({ listAdmittedNodes: () => [], nodeWithSubnet: () => null }))
vi.mock('../../../../src/setup/etcd/client.ts', () => ({ clientOptions() {} }))
vi.mock('../../../../src/daemon/with-store.ts', () => ({ withStore() {} }))
// These are not called, and would load most of the program.
vi.mock('../../../../src/daemon/node/lease-claim.ts', () => ({}))
vi.mock('../../../../src/daemon/store/etcd/first-host-request.ts', () => ({}))
vi.mock('../../../../src/setup/admission/admit.ts', () => ({}))
vi.mock('../../../../src/setup/admission/register.ts', () => ({}))
vi.mock('../../../../src/setup/changes/node-removal.ts', () => ({}))
vi.mock('../../../../src/setup/changes/record.ts', () => ({}))
vi.mock('../../../../src/setup/logins/root-login.ts', () => ({}))
vi.mock('../../../../src/setup/members/store-services.ts', () => ({}))
vi.mock('../../../../src/setup/services/foreground.ts', () => ({ Foreground: class {} }))

test.each([
  ['an invited host', 'db1', 1],
  ['a host of a token', 'own-name', 2],
])('%s with the login %s asks with %i keys if its first join is undone', async (_, name, count) => {
  files.clear()
  const keys = new Set<string>()
  const undoings: (() => Promise<void>)[] = []
  const admitter = { admit: async (_: unknown, keyPem: string) => keys.add(keyPem) } as unknown as Admitter
  const setup = {
    isRepeated: true,
    request: { isSameHost: true },
    options: { run: { hostName: 'own-name', etcd: { username: `flannelette-host-${name}@10.244.1.0-24` } } },
    useStore() {},
    onUndo: (undo: () => Promise<void>) => undoings.push(undo),
  } as unknown as HostSetup

  await obtainLogin(setup, admitter)
  for (const undo of undoings) await undo()
  await obtainLogin(setup, admitter)
  expect(keys.size).toBe(count)
  expect(files.size).toBe(0)
})
