// A lab whose hosts get other addresses on the underlay while their daemons run, as from a DHCP server.
import { expect, test } from 'vitest'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { untilAnswered } from '../lab/answered.ts'
import { eventsOf, eventually, expectBalanced, identityOf, ipOn, statusOf } from '../lab/lab-under-test.ts'

/** The daemon waits 5 s for the address to return, then takes the new one; the limit is three times that. */
const MOVED_WITHIN_MS = 6_500
const LIMIT_MS = 3 * MOVED_WITHIN_MS
/** From the number of an address to that of the next one. */
const DISTANCE = 100
const HOSTS = ['host1', 'host2'] as const

/** Declares the test that the two hosts of a lab, which change their addresses at the same time, keep device, lease and pods. */
export function testUnderlayMove(about: string, lab: () => Lab, { overIpv6 = false, andBack = false } = {}): void {
  const on = (host: string, ...args: string[]) => ipOn(lab(), host, ...args)
  const [family, device] = overIpv6 ? (['-6', 'flannel-v6.1'] as const) : (['-4', 'flannel.1'] as const)
  const deviceIndex = (host: string) => /^\d+/.exec(on(host, '-o', 'link', 'show', device))![0]
  const routes = (host: string) => on(host, family, 'route', 'show', 'dev', device)
  const state = () =>
    HOSTS.map((host) => [identityOf(lab(), host), deviceIndex(host), lab().host(host).daemonPid, routes(host)])

  /** Replaces the address of a host. */
  function readdress(host: string, distance: number): { host: string; now: string } {
    const old = /inet6? (\S+)/.exec(on(host, family, 'address', 'show', 'dev', 'eth0'))![1]!
    const [, network, last, length] = /^(.*[.:])(\d+)(\/\d+)$/.exec(old)!
    const now = `${network}${Number(last) + distance}`
    on(host, 'address', 'delete', old, 'dev', 'eth0')
    on(host, 'address', 'add', `${now}${length}`, 'dev', 'eth0', ...(overIpv6 ? ['nodad'] : []))
    return { host, now }
  }

  async function move(distance: number, moves: number): Promise<void> {
    const before = state()
    const generations = () => HOSTS.map((host) => lab().host(host).status?.generation ?? 0)
    const tables = generations()
    const addresses = HOSTS.map((host) => readdress(host, distance))
    await untilAnswered(lab().namespace('pod1.1'), lab().endpoint('pod2.1').address, LIMIT_MS)
    expect(await lab().ping('pod2.1', 'pod1.1', { count: 10 })).toMatchObject({ received: 10 })
    for (const { host, now } of addresses) {
      await eventually(() => {
        const { state, node, lease } = statusOf(lab(), host)
        expect([state, node?.underlayAddress, lease?.publicIp]).toEqual(['ready', now, now])
        expect(eventsOf(lab(), host).filter((event) => event === 'underlay-moved')).toHaveLength(moves)
      })
    }
    expect(state()).toEqual(before)
    // Each knows the other's new address; restarted workers keep their counters.
    await eventually(() => expect(generations()).toEqual(tables.map((generation) => generation + 1)))
    await expectBalanced(lab(), 'host1')
  }

  test(`${about} keep device, lease and pods`, () => move(DISTANCE, 1), 2 * LIMIT_MS)

  if (andBack) test('and also when they get their old addresses back', () => move(-DISTANCE, 2), 2 * LIMIT_MS)
}
