// The keeper of an additional member, with an etcd in memory: what it tells its gate, when it wakes, and what it logs.
import { expect, onTestFinished, test, vi } from 'vitest'
import { delay } from '../../../../src/base/clock.ts'
import { KEEPER_PATHS, NOT_FIRST_HOST, REFRESH, type Roster } from '../../../../src/model/state/keeper-messages.ts'
import type { Trust } from '../../../../src/model/state/store-trust.ts'
import { storePaths, writePrivateFile } from '../../../../src/setup/etcd/layout.ts'
import { memberConfig } from '../../../../src/setup/etcd/member-config.ts'
import { serialFor } from '../../../../src/setup/logins/authorities.ts'
import { certifyMember, createCa } from '../../../../src/setup/logins/certificates.ts'
import { changeTrust, installTrust, newTrust, readAppliedTrust, revoke } from '../../../../src/setup/logins/trust.ts'
import type { GateOwner } from '../../../../src/setup/members/gate-process.ts'
import { keepMember } from '../../../../src/setup/members/keeper.ts'
import { MemoryNetwork } from '../../../support/etcd/memory-network.ts'
import { hostLease } from '../../../support/host/peer-lease.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const MEMBER = { address: '192.0.2.2', port: 2479 }
const SECRETS = { ...MEMBER, rootPassword: 'secret' }
const DB1 = serialFor('db1')

async function runningKeeper() {
  const network = new MemoryNetwork()
  const { clock, transport, etcd } = network
  const writer = { calls: etcd, secrets: SECRETS }
  const directory = temporaryDirectory()
  await createCa(directory)
  await certifyMember(directory, directory, [MEMBER.address])
  writePrivateFile(storePaths(directory).config, memberConfig({ directory, ...MEMBER }))
  installTrust(directory, await changeTrust(writer, () => newTrust(SECRETS, false)))
  const controller = new AbortController()
  const { signal } = controller
  const logged: string[] = []
  const { etcd: node } = network.optionsOf()
  const host = {
    restartEtcd: vi.fn(async () => {}),
    wantedAddress: vi.fn(async (present: string) => present),
    addressState: vi.fn(() => 'present'),
  }
  const gate = {
    owner: null as GateOwner | null,
    roster: null as Roster | null,
    trust: null as Trust | null,
    run: vi.fn(() => delay(clock, 86_400_000, signal)),
    sendSettings(trust?: Trust | null) {
      gate.trust = trust ?? gate.trust
    },
    sendRoster(roster: Roster | null) {
      gate.roster = roster
    },
  }
  const parts = { clock, transport, directory, signal, nodeEtcd: () => node, log: (line: string) => logged.push(line) }
  const ended = keepMember({ ...host, ...parts, exclusively: (work) => work() }, (owner) => {
    gate.owner = owner
    return gate
  })
  const stop = (): Promise<void> => {
    controller.abort()
    return ended
  }
  onTestFinished(stop)
  await clock.advance(100)
  const ask = (path: string) => gate.owner!.answer({ path, serial: DB1, body: '' })
  return { ...host, network, clock, etcd, writer, directory, gate, ask, logged, stop }
}

test('the gate gets a revocation as soon as the store reports it, and etcd does not restart', async () => {
  const { clock, writer, directory, gate, restartEtcd } = await runningKeeper()
  await revoke(writer, DB1)
  await clock.advance(1)
  expect(gate.trust?.revoked).toEqual([DB1])
  expect(readAppliedTrust(directory)?.revoked).toEqual([DB1])
  expect(restartEtcd).not.toHaveBeenCalled()
})

test('the gate gets the keys of each new host', async () => {
  const { clock, network, gate } = await runningKeeper()
  expect(gate.roster).toEqual([])
  const user = network.admit('db1', hostLease(3))
  await clock.advance(1)
  const [[, rights] = []] = gate.roster!
  expect(rights).toMatchObject({ user, leaseKeys: [expect.stringMatching(/subnets.10\.244\.3\.0-24$/)] })
})

test('the gate has no roster while the watch is broken, and then gets what has changed meanwhile', async () => {
  const { clock, etcd, writer, gate, logged } = await runningKeeper()
  etcd.breakStreams()
  await clock.advance(1)
  expect(gate.roster).toBeNull()
  await revoke(writer, DB1)
  await clock.advance(1100)
  expect(gate).toMatchObject({ roster: [], trust: { revoked: [DB1] } })
  expect(logged).toEqual([])
})

test('a gate that asks gets the present roster although the watch is silent, or the cause of an outage', async () => {
  const { network, etcd, gate, ask } = await runningKeeper()
  etcd.stallStreams()
  network.admit('db1', hostLease(3))
  expect(await ask(REFRESH)).toMatchObject({ status: 200 })
  expect(gate.roster).toHaveLength(1)
  etcd.away = true
  expect(await ask(REFRESH)).toEqual({ status: 503, body: expect.stringContaining(etcd.why) })
})

test('a request for the first host is passed on to the next endpoint', async () => {
  const { ask } = await runningKeeper()
  expect(await ask(KEEPER_PATHS.login)).toMatchObject({ status: NOT_FIRST_HOST })
})

test('an idle keeper checks its address once a minute, and within five seconds of a change', async () => {
  const { clock, wantedAddress, addressState } = await runningKeeper()
  await clock.advance(70_000)
  wantedAddress.mockClear()
  await clock.advance(600_000)
  expect(wantedAddress).toHaveBeenCalledTimes(10)
  addressState.mockReturnValue('lost')
  await clock.advance(5000)
  expect(wantedAddress.mock.calls.length).toBeGreaterThan(10)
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
