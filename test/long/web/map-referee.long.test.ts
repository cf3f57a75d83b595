// The map never lies: under each fault of a lab, and after random changes by hand, its ways end where tcpdump last saw
// the packet, or it says that it does not know. The playground ends where the lab does, under the faults that both have.
import { describe, expect, test } from 'vitest'
import type { FaultKind } from '../../../src/learn/lab/faults/fault.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import type { Fault } from '../../../src/learn/lab/lab-state.ts'
import type { LabOptions } from '../../../src/learn/lab/plan.ts'
import { labUnderTest, NO_KEEPALIVES, statusOf } from '../../support/lab/lab-under-test.ts'
import { sessionsOf } from '../../support/lab/wireguard-hosts.ts'
import { PROBE_BYTES } from '../../support/referee/captures.ts'
import { isDefinite } from '../../support/referee/judge.ts'
import { holdBackRepairs, readTables, reconnect, restore, shellIn } from '../../support/referee/lab-kernel.ts'
import { randomChange } from '../../support/referee/random-changes.ts'
import { type Comparison, Referee } from '../../support/referee/referee.ts'
import { faultOf } from '../../support/scenarios/lab-faults.ts'
import { SEED } from '../../support/seed.ts'
import { type PlaygroundEnd, playgroundEnd } from '../../support/web/playground-faults.ts'
import { seededRandom } from '../../support/wire/seeded-random.ts'

type Ends = readonly [from: string, to: string]
const FORTH: Ends = ['pod1.1', 'pod2.1']
const BACK: Ends = ['pod2.1', 'pod1.1']

/** The arguments of each fault. The compiler asks for those of a new one. */
const FAULT_ARGUMENTS: Record<FaultKind, readonly string[]> = {
  loss: ['100', '50'],
  duplicate: ['100'],
  delay: ['5ms'],
  jitter: ['5ms'],
  reorder: ['50'],
  rate: ['10M'],
  mtu: ['900'],
  cut: ['host1 host2'],
  firewall: ['host2'],
  'rp-filter': ['host2'],
  spoof: ['host2'],
  crash: ['host2'],
  vni: ['host2'],
  mac: ['host2'],
  'lease-expired': ['host2'],
  'lease-duplicate': ['host2'],
  'store-away': [''],
  'api-away': [''],
  'metadata-away': [''],
  'credentials-expired': [''],
  throttle: ['100'],
  denied: [''],
  quota: [''],
  'source-check': ['host2'],
}
const OF_A_CLOUD = ['api-away', 'metadata-away', 'credentials-expired', 'throttle', 'denied', 'quota', 'source-check']

interface Setting {
  readonly title: string
  readonly options: Partial<LabOptions>
  /** The faults that the lab refuses, beside those of a cloud. */
  readonly refused: readonly FaultKind[]
  /** The faults under which the map does not know the end. */
  readonly unknown: readonly string[]
}

const SETTINGS: readonly Setting[] = [
  { title: 'vxlan in userspace', options: {}, refused: [], unknown: ['loss 50'] },
  { title: 'vxlan in the kernel', options: { kernel: ['host1', 'host2'] }, refused: [], unknown: ['loss 50'] },
  { title: 'vxlan between userspace and kernel', options: { kernel: ['host2'] }, refused: [], unknown: ['loss 50'] },
  { title: 'host-gw', options: { backend: 'host-gw' }, refused: ['rp-filter', 'vni', 'mac'], unknown: ['loss 50'] },
  // The map learns the peers of a WireGuard device from its daemon.
  {
    title: 'wireguard',
    options: { backend: 'wireguard' },
    refused: ['vni', 'mac'],
    unknown: ['loss 50', 'crash host2'],
  },
]
const CHANGES = 200
const MIN_DEFINITE_SHARE = 0.8

/** Returns false if the lab refuses the fault. */
async function inject(lab: Lab, fault: Fault): Promise<boolean> {
  try {
    await lab.fault(fault)
    return true
  } catch (error) {
    expect(error).toMatchObject({ code: 'usage' })
    return false
  }
}

/** Until a daemon reports the handshake of WireGuard, the map doubts that a packet gets as far as a link that is cut. */
async function untilSessionsAreReported(lab: Lab): Promise<void> {
  const sessions = () => lab.hosts.flatMap(({ name }) => sessionsOf(statusOf(lab, name)))
  await expect.poll(() => sessions().filter(({ lastHandshake }) => lastHandshake === null)).toEqual([])
}

function lastStop({ imagined }: Comparison): PlaygroundEnd {
  const { leg, end, stops } = imagined.at(-1)!
  const { host, place } = stops.at(-1)!
  return { leg, end, host, place }
}

async function compareUnderFaults(lab: Lab, referee: Referee, setting: Setting): Promise<void> {
  const refused: string[] = []
  const lines = Object.entries(FAULT_ARGUMENTS).flatMap(([kind, variants]) =>
    variants.map((words) => `${kind} ${words}`),
  )
  for (const line of lines) {
    const fault = faultOf(line)
    if (!(await inject(lab, fault))) {
      refused.push(fault.kind)
      continue
    }
    // A fault of one host meets the request at its receiver, and at its sender.
    for (const [from, to] of 'host' in fault ? [FORTH, BACK] : [FORTH]) {
      const comparison = await referee.compare(from, to)
      const title = `fault ${line}, from ${from}`
      expect.soft(comparison.mismatch, title).toBeNull()
      expect.soft(isDefinite(comparison.imagined), `${title}: has a definite end`).toBe(!setting.unknown.includes(line))
      const inPlayground = playgroundEnd(lab.report().options, fault, { from, to, sizeBytes: PROBE_BYTES })
      if (inPlayground !== null) expect.soft(inPlayground, `${title}, in the playground`).toEqual(lastStop(comparison))
    }
    await lab.heal()
    await reconnect(lab)
  }
  expect(refused).toEqual([...setting.refused, ...OF_A_CLOUD])
}

async function compareAfterChanges(lab: Lab, referee: Referee, setting: Setting): Promise<Comparison[]> {
  holdBackRepairs(lab)
  const tables = await readTables(lab)
  const random = seededRandom(SEED * SETTINGS.length + SETTINGS.indexOf(setting))
  const comparisons: Comparison[] = []
  while (comparisons.length < CHANGES / SETTINGS.length) {
    const { member, command, undo } = randomChange(lab, tables, random)
    const [from, to] = random() < 0.5 ? FORTH : BACK
    await shellIn(lab, member, command)
    const comparison = await referee.compare(from, to)
    expect.soft(comparison.mismatch, `seed ${SEED}, on ${member}: ${command}, from ${from}`).toBeNull()
    comparisons.push(comparison)
    await restore(lab, member, undo, tables.get(member)!)
    await reconnect(lab)
  }
  expect(await readTables(lab), 'the tables after all changes are undone').toEqual(tables)
  return comparisons
}

const afterChanges: Comparison[] = []

describe.each(SETTINGS)('$title', (setting) => {
  // The referee counts the pings that each kernel receives, so a daemon must not ping a silent peer.
  const daemonArguments = [NO_KEEPALIVES]
  const lab = labUnderTest({ name: 'referee', hosts: 2, pods: 1, daemonArguments, ...setting.options })

  test('under each fault and after random changes, a way ends where the packet was last seen, or as not known', async () => {
    const referee = await Referee.start(lab())
    await reconnect(lab())
    await untilSessionsAreReported(lab())
    const healthy = await referee.compare(...FORTH)
    expect(healthy.mismatch).toBeNull()
    expect(healthy.imagined.map(({ end }) => end)).toEqual(['delivered', 'delivered'])

    await compareUnderFaults(lab(), referee, setting)
    afterChanges.push(...(await compareAfterChanges(lab(), referee, setting)))
  })
})

test('at least 80 % of the random changes get a definite place', () => {
  const losses = afterChanges.filter(({ observation }) => observation.receivers.reply === null)
  const recorded = afterChanges.filter(({ real }) => real.length > 0)
  const shares = {
    changes: afterChanges.map(({ imagined }) => isDefinite(imagined)),
    'changes that lose the ping': losses.map(({ imagined }) => isDefinite(imagined)),
    'real pings that an engine recorded': recorded.map(({ real }) => real.at(-1)!.end !== 'out-of-sight'),
  }
  for (const [name, verdicts] of Object.entries(shares)) {
    const definite = verdicts.filter(Boolean).length
    const share = definite / verdicts.length
    console.log(
      `seed ${SEED}: a definite place for ${definite} of ${verdicts.length} ${name} (${Math.round(100 * share)} %)`,
    )
    expect.soft(share, name).toBeGreaterThanOrEqual(MIN_DEFINITE_SHARE)
  }
  expect(afterChanges).toHaveLength(CHANGES)
  expect(losses.length, 'changes that lose the ping').toBeGreaterThan(CHANGES / 2)
})
