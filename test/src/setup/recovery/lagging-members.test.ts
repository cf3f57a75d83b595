// When `doctor` warns of a member that does not enforce the latest revocation.
import { expect, test } from 'vitest'
import { appliedTrustKey } from '../../../../src/setup/etcd/member-keys.ts'
import { changeTrust, newTrust } from '../../../../src/setup/logins/trust.ts'
import { readLaggingMemberProblems } from '../../../../src/setup/recovery/lagging-members.ts'
import { MemoryNetwork } from '../../../support/etcd/memory-network.ts'

const TRUST = newTrust({ address: '192.0.2.1', port: 2479, rootPassword: 'secret' }, false)

test.each([
  ['applies it within three seconds', 2999, ['192.0.2.2'], []],
  ['never applies it', Infinity, ['192.0.2.2'], [{ message: expect.stringContaining('192.0.2.2') }]],
  ['is off', Infinity, [], []],
])('a member that %s', async (_, appliesMs, serving, problems) => {
  const network = new MemoryNetwork()
  const { clock, etcd } = network
  const key = appliedTrustKey(network.putMember(2))
  etcd.put(key, String(etcd.revision))
  await changeTrust(etcd, () => TRUST)
  clock.after(appliesMs, () => etcd.put(key, String(etcd.revision)))
  const reading = readLaggingMemberProblems(network.optionsOf().etcd, serving, network)
  expect(await clock.finish(reading)).toMatchObject(problems)
})
