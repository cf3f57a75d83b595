// The links of a lab on a kernel with netem: the faults of timing use it, and no delay line.
import { afterAll, beforeAll, expect, test } from 'vitest'
import { guestObstacle, loadModules } from '../support/guests/guest.ts'
import { bootLinkedGuest, type LinkedGuest } from '../support/guests/linked-guest.ts'
import { mustRunIn, runIn } from '../support/guests/place.ts'
import { flannelette } from '../support/lab/daemon-under-test.ts'
import { ROOT } from '../support/rules/source-tree.ts'
import { TIMING_FAULTS } from '../support/scenarios/lab-faults.ts'

const obstacle = guestObstacle()
let guest: LinkedGuest

const lab = (line: string) => mustRunIn(guest, flannelette('lab', ...line.split(' ')))
const qdiscs = () => mustRunIn(guest, ['tc', '-n', 'flannelette-lab-switch', 'qdisc'])
const ping = (flags: string[]) =>
  mustRunIn(guest, ['ip', 'netns', 'exec', 'flannelette-lab-host1', 'ping', ...flags, '192.168.56.12'])

beforeAll(async () => {
  if (obstacle !== null) return
  guest = await bootLinkedGuest()
  await loadModules(guest, 'veth', 'bridge', 'sch_netem')
  await mustRunIn(guest, [process.execPath, `${ROOT}/test/support/guests/lab-underlay.mjs`])
}, 240_000)
afterAll(() => guest?.stop())

test.for(TIMING_FAULTS)('%s is done by netem', async ([line, check], context) => {
  if (obstacle !== null) context.skip(obstacle)
  await lab(`fault ${line}`)
  expect((await qdiscs()).match(/netem/g)).toHaveLength(2)
  await check(ping)
  if (line.startsWith('rate')) {
    await ping('-c 100 -l 100 -s 1200 -W 1'.split(' '))
    expect((await runIn(guest, flannelette('lab', 'status'))).stdout).toMatch(/rate +link to host2 +lost by fault: \d+/)
  }
  await lab(`heal ${line.split(' ')[0]}`)
  expect(await qdiscs()).not.toContain('netem')
})
