// doctor after one random change to a node, its peer or their link, against independent connections.
// Some changes are unusual but healthy, and must cause no error. FLANNELETTE_TEST_SEEDS selects the cases.

import { createHash } from 'node:crypto'
import { expect, test } from 'vitest'
import type { FlanneldHost } from '../../support/flanneld/flanneld-host.ts'
import { ClusterNode, type DoctorRun, localNetworkCommands, type NodeKind } from '../../support/probes/cluster-node.ts'
import type { Layout } from '../../support/probes/node-layout.ts'
import { damageAtRandom } from '../../support/probes/random-damage.ts'
import { pathName, TruePaths } from '../../support/probes/true-paths.ts'
import { seededRandom } from '../../support/wire/seeded-random.ts'

const SEEDS =
  process.env.FLANNELETTE_TEST_SEEDS?.match(/\d+/g)?.map(Number) ?? Array.from({ length: 200 }, (_, n) => n + 1)
/** The nodes work at the same time, because most of a case is waiting. A seed always gets the same node. */
const NODES: readonly (readonly [NodeKind, Layout])[] = [
  ['flanneld', { backend: 'vxlan', hasIpv6: false }],
  ['userspace', { backend: 'vxlan', hasIpv6: false }],
  ['flanneld', { backend: 'host-gw', hasIpv6: false }],
  ['kernel', { backend: 'vxlan', hasIpv6: true }],
  ['kernel', { backend: 'host-gw', hasIpv6: true }],
  ['userspace', { backend: 'vxlan', hasIpv6: true }],
]
/** A remedy may uncover the next fault, as when a device that was down has lost its routes. */
const MAX_ROUNDS = 3
const CHANGING_COMMAND = / (add|insert|set|replace|del|delete|-[IADPKw]) /
const MIN_NAMED_SHARE = 0.85
/** The share says little in a run of fewer broken nodes. */
const MIN_SAMPLE = 100

type CaseResult = 'harmless' | 'named' | 'not named'

/** A host's firewall commonly closes its ports to pods. That is no fault while the host reaches them, or where doctor says so. */
function isClosedOnPurpose(name: string, failing: readonly string[], { connections }: DoctorRun): boolean {
  if (name.startsWith('gateway')) return !failing.includes(name.replace('gateway', 'host'))
  return name === 'published' && connections.some(({ path, result }) => path === name && result === 'denied')
}

interface Consultation {
  readonly host: FlanneldHost
  readonly report: DoctorRun
}

/** Runs doctor on the peer if the next step says so. If it finds nothing there, the first report stands. */
async function followAdvice(node: ClusterNode, report: DoctorRun): Promise<Consultation> {
  const peer = '(192.0.2.2|2001:db8::2)'
  if (new RegExp(`\\(on ${peer}\\): .flannelette doctor`).test(report.next ?? '')) {
    const ofPeer = await node.doctor(node.peer)
    if (ofPeer.problems.length > 0) return { host: node.peer, report: ofPeer }
  }
  return { host: node.own, report }
}

/** Runs the commands of all remedies. Resolves with those that change the host. */
async function applyRemedies(node: ClusterNode, { host, report }: Consultation): Promise<string[]> {
  const commands = [...new Set(report.problems.flatMap(localNetworkCommands))]
  for (const command of commands) await node.shell(command, host.host.namespace)
  const applied = commands.filter((command) => CHANGING_COMMAND.test(command))
  if (!/restart flanneld/i.test(report.next ?? '')) return applied
  await node.restartFlanneld(host)
  return [...applied, 'restart flanneld']
}

/** Follows the remedies as an operator would. Advice without a command ends that, and is no failure. */
async function cure(node: ClusterNode, paths: TruePaths, first: Consultation, broken: string[], working: string[]) {
  const remedies: string[] = []
  const failure = (text: string) => ({ remedies, isCured: false, wrong: [text] })
  let consultation = first
  for (let round = 0; round < MAX_ROUNDS; round++) {
    const applied = await applyRemedies(node, consultation)
    if (applied.length === 0) return { remedies, isCured: false, wrong: [] }
    remedies.push(...applied)
    await node.expireNeighbours()
    // The client of the published port knows only the node's first address.
    const hasMoved = node.publicIp !== node.own.host.address
    const expected = [...broken, ...working].filter((name) => !(hasMoved && name === 'published'))
    const failing = await paths.failing(await paths.failing(expected))
    // A path of large datagrams counts as working while small ones are lost too.
    const closed = failing.filter((name) => working.includes(name) && !name.startsWith('large'))
    if (closed.length > 0) return failure(`the remedy closes ${closed.join(', ')}`)
    if (failing.length === 0) return { remedies, isCured: true, wrong: [] }
    consultation = await followAdvice(node, await node.doctor())
    // Remedies do not open pods to the LAN, where the hosts of host-gw are. The table must show that.
    const doubted = consultation.report.connections.filter(({ result }) => result === 'unknown').map(pathName)
    if (failing.every((name) => name.startsWith('peer of the host') && doubted.includes(name))) {
      return { remedies, isCured: false, wrong: [] }
    }
    if (consultation.report.problems.length === 0) return failure(`ok after the remedy, without ${failing.join(', ')}`)
  }
  return failure('the remedies do not cure')
}

function wrongRows({ connections }: DoctorRun, broken: readonly string[], working: readonly string[]): string[] {
  const losesLarge = broken.some((name) => name.startsWith('large'))
  return connections.flatMap((row) => {
    const name = pathName(row)
    if (row.result === 'fails' && working.includes(name) && !(row.path === 'peer' && losesLarge)) {
      return `${name} works: ${row.reason}`
    }
    // With a reason, a row says how little was tried: only the rules, a ping, or the peer's own address.
    const isClaimed = row.result === 'works' && row.reason === null
    return isClaimed && (broken.includes(name) || broken.includes(`large ${name}`)) ? `${name} is broken` : []
  })
}

async function runCase(node: ClusterNode, paths: TruePaths, seed: number): Promise<CaseResult> {
  await expect.poll(() => paths.failing(), { timeout: 60_000, message: `before seed ${seed}` }).toEqual([])
  // The first numbers of the generator are nearly equal for neighbouring seeds.
  const damage = await damageAtRandom(
    node,
    seededRandom(createHash('sha256').update(`${seed}`).digest().readUInt32BE()),
  )
  await node.expireNeighbours()
  // Our daemon repairs some changes, so only what holds all the time is certain.
  const before = await paths.failing()
  const [report, meanwhile] = await paths.failingDuring(
    node.doctor(),
    paths.names.filter((name) => !before.includes(name)),
  )
  const after = await paths.failing()
  const broken = before.filter((name) => after.includes(name) && !isClosedOnPurpose(name, after, report))
  const working = paths.names.filter((name) => ![...before, ...meanwhile, ...after].includes(name))
  const isHarmful = broken.length > 0 || damage.isPartial

  const wrong = damage.isPartial ? [] : wrongRows(report, broken, working)
  if (damage.isHealthy) {
    wrong.push(...broken.map((name) => `the host should be healthy, but ${name} is broken`))
    const errors = report.problems.filter(({ severity }) => severity === 'error')
    wrong.push(...errors.map(({ check }) => `a false alarm of ${check}`))
  }
  const toPeer = report.connections.filter(({ path, bridge }) => path === 'peer' && bridge !== null)
  const isPeerInDoubt = toPeer.some(({ result }) => result !== 'works')
  if (damage.isPartial && !isPeerInDoubt) wrong.push('a path with loss works')
  if (
    broken.includes('peer 10.244.1.2') &&
    toPeer.length === 0 &&
    report.connections.some(({ path }) => path === 'gateway')
  ) {
    wrong.push('the broken path to the peer has no row')
  }
  // A peer whose only pod is cut off looks like a peer without pods.
  const isHidden = damage.removesPod || (damage.place === 'peer' && isPeerInDoubt)
  if (isHarmful && report.problems.length === 0 && !isHidden) wrong.push('ok')
  const consultation = damage.place === 'link' ? { host: node.own, report } : await followAdvice(node, report)
  const { remedies, isCured, ...ofCure } = await cure(node, paths, consultation, broken, working)
  wrong.push(...ofCure.wrong)

  const { sentence, next } = consultation.report
  const [firstSentence = ''] = sentence.split(/\. /)
  let result: CaseResult = damage.names.every((name) => name.test(firstSentence)) ? 'named' : 'not named'
  if (!isHarmful) result = 'harmless'
  const title = `seed ${seed}, ${node.kind}, ${node.layout.backend}, on the ${damage.place ?? 'node'}: ${damage.command}`
  const reasons = [...new Set(report.connections.filter((row) => row.result !== 'works').map(({ reason }) => reason))]
  const details = {
    broken,
    sentences: [...new Set([report.sentence, sentence])],
    next,
    reasons,
    remedies,
    isCured,
    wrong,
    ms: Math.round(report.durationMs),
  }
  console.log(JSON.stringify({ title, result, ...details }))
  expect.soft(wrong, title).toEqual([])
  return result
}

async function runOnNode(kind: NodeKind, layout: Layout, seeds: readonly number[]): Promise<CaseResult[]> {
  if (seeds.length === 0) return []
  const node = await ClusterNode.start(kind, layout)
  const paths = new TruePaths(node)
  const results: CaseResult[] = []
  for (const seed of seeds) {
    results.push(await runCase(node, paths, seed))
    await node.restore()
  }
  // A finding that outlasts its case would have hidden a wrong "ok".
  await expect.poll(async () => (await node.doctor()).problems, { timeout: 120_000 }).toEqual([])
  return results
}

test('doctor agrees with real connections, and its remedies cure', { timeout: 3_600_000 }, async () => {
  const seedsOf = (index: number) => SEEDS.filter((seed) => seed % NODES.length === index)
  const runs = await Promise.allSettled(NODES.map(([kind, layout], index) => runOnNode(kind, layout, seedsOf(index))))
  expect.soft(runs.flatMap((run) => (run.status === 'rejected' ? run.reason : []))).toEqual([])
  const results = runs.flatMap((run) => (run.status === 'fulfilled' ? run.value : []))
  const broken = results.filter((result) => result !== 'harmless').length
  const named = results.filter((result) => result === 'named').length
  console.log(`${broken} of ${results.length} changes broke a path; the first sentence named the object of ${named}`)
  if (broken >= MIN_SAMPLE) expect(named / broken).toBeGreaterThanOrEqual(MIN_NAMED_SHARE)
})
