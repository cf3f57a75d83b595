// The keeper of an additional member, with an etcd in memory: when it acts on a change of the trust, and what it logs.
import { expect, onTestFinished, test, vi } from 'vitest'
import { storePaths, writePrivateFile } from '../../../../src/setup/etcd/layout.ts'
import { memberConfig } from '../../../../src/setup/etcd/member-config.ts'
import { serialFor } from '../../../../src/setup/logins/authorities.ts'
import { certifyMember, createCa } from '../../../../src/setup/logins/certificates.ts'
import {
  amendTrust,
  changeTrust,
  installTrust,
  newTrust,
  readAppliedTrust,
  revoke,
} from '../../../../src/setup/logins/trust.ts'
import { keepMember } from '../../../../src/setup/members/keeper.ts'
import { MemoryNetwork } from '../../../support/etcd/memory-network.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { until } from '../../../support/until.ts'

const MEMBER = { address: '192.0.2.2', port: 2479 }
const TRUST = newTrust({ ...MEMBER, rootPassword: 'secret' }, false)
const TURN = { from: '/flannelette/restarting', to: null }

async function runningKeeper() {
  const network = new MemoryNetwork()
  const { clock, transport, etcd } = network
  const directory = temporaryDirectory()
  await createCa(directory)
  await certifyMember(directory, directory, [MEMBER.address])
  writePrivateFile(storePaths(directory).config, memberConfig({ directory, ...MEMBER }))
  await installTrust(directory, await changeTrust(etcd, () => TRUST))
  const controller = new AbortController()
  const restartEtcd = vi.fn(async () => {})
  const logged: string[] = []
  const { etcd: node } = network.optionsOf()
  const ended = keepMember({
    clock,
    transport,
    directory,
    wantedAddress: async (present) => present,
    nodeEtcd: () => node,
    exclusively: (work) => work(),
    restartEtcd,
    log: (sentence) => logged.push(sentence),
    signal: controller.signal,
  })
  const stop = (): Promise<void> => {
    controller.abort()
    return ended
  }
  onTestFinished(stop)
  await clock.advance(100)
  return { clock, etcd, restartEtcd, logged, stop, revoked: () => readAppliedTrust(directory)?.revoked }
}

test('a revocation is enforced as soon as the store reports it, without a restart', async () => {
  const { clock, etcd, restartEtcd, revoked } = await runningKeeper()
  await revoke(etcd, serialFor('db1'))
  await clock.advance(50)
  await expect.poll(revoked).toEqual([serialFor('db1')])
  expect(restartEtcd).not.toHaveBeenCalled()
})

test.each([
  ['is silent', 'stallStreams', 5000],
  ['has ended', 'breakStreams', 1100],
] as const)('a revocation is enforced although the watch %s', async (_, fault, withinMs) => {
  const { clock, etcd, revoked, logged } = await runningKeeper()
  etcd[fault]()
  await revoke(etcd, serialFor('db1'))
  await clock.advance(withinMs)
  await expect.poll(revoked).toEqual([serialFor('db1')])
  expect(logged).toEqual([])
})

test('etcd is not restarted while another member restarts, and the turn is freed afterwards', async () => {
  const { clock, etcd, restartEtcd, logged } = await runningKeeper()
  const range = vi.spyOn(etcd, 'range')
  etcd.put(TURN.from, 'another member')
  await amendTrust(etcd, ({ restarts }) => ({ restarts: restarts + 1 }))
  await clock.advance(50)
  await until(() => range.mock.calls.some(([{ from }]) => from === TURN.from))
  await clock.advance(30_000)
  expect(restartEtcd).not.toHaveBeenCalled()

  etcd.delete(TURN.from)
  await clock.advance(2000)
  await until(() => logged.length > 0)
  expect(restartEtcd).toHaveBeenCalledOnce()
  expect((await etcd.range(TURN)).pairs).toEqual([])
})

test('a short outage is not logged, and a long one once for each loop and cause', async () => {
  const { clock, etcd, logged } = await runningKeeper()
  const outage = async (lastsMs: number) => {
    etcd.away = true
    etcd.breakStreams()
    await clock.advance(lastsMs)
    etcd.away = false
    await clock.advance(2000)
  }
  await outage(1500)
  expect(logged).toEqual([])
  await outage(60_000)
  expect(logged).toEqual([expect.stringContaining(etcd.why), expect.stringContaining(etcd.why)])
})

test('the signal ends all loops and the watch', async () => {
  const { clock, etcd, stop } = await runningKeeper()
  await stop()
  expect(clock.timers).toBe(0)
  expect(etcd.streams).toBe(0)
})
