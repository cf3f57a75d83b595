// A host whose clock is set by hours while its daemon runs: a guest, whose clock the test may set. Its store is an etcd
// outside, whose clock is not changed.
import { setTimeout as pause } from 'node:timers/promises'
import { expect, test, vi } from 'vitest'
import { flannelValue, PREFIX } from '../support/etcd/etcd-network.ts'
import { type GuestHost, guestHost, statusIn } from '../support/guests/guest-without-vxlan.ts'
import { bootedHost } from '../support/guests/guest-without-vxlan-tests.ts'
import { type LinkedGuest, OUTSIDE } from '../support/guests/linked-guest.ts'
import { mustRunIn } from '../support/guests/place.ts'
import { SteadyPing } from '../support/lab/steady-ping.ts'

/** The lease is renewed a day less this after the start: after two minutes, without clock steps. */
const MARGIN_MINUTES = 1438
const RENEWAL_SECONDS = 120
const DAY_SECONDS = 86_400
/** Time for the daemon to react to a step. */
const AFTER_A_STEP_MS = 4000

/** Without rules: the guest's kernel has no firewall, and the daemon would log that repeatedly. */
const host = guestHost('etcd', [`--subnet-lease-renew-margin=${MARGIN_MINUTES}`, '--iptables-forward-rules=false'])

const uptimeOf = async (guest: LinkedGuest) => Number.parseFloat(await mustRunIn(guest, ['cat', '/proc/uptime']))

function logOf({ daemon }: GuestHost) {
  const lines = daemon.output.stderr.split('\n').filter((line) => line.startsWith('{'))
  const records = lines.map((line) => JSON.parse(line) as { event: string; repeated?: number })
  // A count of repetitions arrives up to a minute after them, for example after a slow start.
  return records.filter(({ repeated }) => repeated === undefined)
}

const eventsOf = (booted: GuestHost, event: string) => logOf(booted).filter((line) => line.event === event)

/** Sets the guest's clock and waits for reactions. Returns the hours that it is ahead of the machine's. */
async function step(guest: LinkedGuest, change: string): Promise<number> {
  const seconds = await mustRunIn(guest, ['date', '-s', change, '+%s'])
  const ahead = Math.round((Number(seconds) * 1000 - Date.now()) / 3_600_000)
  await pause(AFTER_A_STEP_MS)
  return ahead
}

test('a clock set 3 h ahead and 3 h back: the lease is held and renewed once, when it is due, and no ping is lost', async (context) => {
  const booted = bootedHost(host, context)
  const { guest, etcd, overlay } = booted
  const before = (await statusIn(guest))!
  const logged = logOf(booted).length
  const lease = before.lease!
  const key = `${PREFIX}/subnets/${lease.subnet.replace('/', '-')}`
  const value = flannelValue(lease.publicIp, lease.vtepMac!)
  const ping = new SteadyPing(guest.namespace, overlay)

  for (const [change, hours] of [
    ['+3 hours', 3],
    ['-6 hours', -3],
  ] as const) {
    expect(await step(guest, change)).toBe(hours)
    const now = (await statusIn(guest))!
    expect(now).toMatchObject({ state: 'ready', generation: before.generation, peers: [{ publicIp: OUTSIDE }] })
    expect(now.lease).toMatchObject({ state: 'held', subnet: lease.subnet, revision: lease.revision })
    const leftMs = Date.parse(now.lease!.expiresAt!) - Date.parse(now.since)
    expect(Math.round(leftMs / 3_600_000)).toBe(24)
    expect(now.health).toMatchObject({ live: true, ready: true })
  }
  expect(JSON.stringify(logOf(booted).slice(logged), ['event', 'msg'])).toBe('[]')

  const isRenewed = () => eventsOf(booted, 'lease-renewed').length > 0
  await vi.waitUntil(isRenewed, { timeout: 3 * RENEWAL_SECONDS * 1000, interval: 50 })
  const uptime = await uptimeOf(guest)
  await step(guest, '+3 hours')
  const events = logOf(booted).map(({ event }) => event)
  expect(events.slice(logged)).toEqual(['lease-renewed'])
  expect(etcd!.value(key)).toBe(value)
  expect(DAY_SECONDS - etcd!.secondsLeft(key)).toBeLessThan(RENEWAL_SECONDS)
  expect((await statusIn(guest))?.lease).toMatchObject({ state: 'held', subnet: lease.subnet })
  console.log(`renewed ${uptime.toFixed(0)} s after the boot`)
  const { sent, lost } = await ping.end()
  expect(sent).toBeGreaterThan(1000)
  expect(lost).toEqual([])
})
