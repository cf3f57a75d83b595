// doctor on nodes with one random change each, against independent connections. FLANNELETTE_TEST_SEEDS selects the cases.
import { createHash } from 'node:crypto'
import { expect, test } from 'vitest'
import { ClusterNode, commandsIn, type DoctorRun, type NodeKind } from '../../support/connections/cluster-node.ts'
import { damageAtRandom } from '../../support/connections/random-damage.ts'
import { pathName, TruePaths } from '../../support/connections/true-paths.ts'
import { seededRandom } from '../../support/wire/seeded-random.ts'

const SEEDS =
  process.env.FLANNELETTE_TEST_SEEDS?.match(/\d+/g)?.map(Number) ?? Array.from({ length: 200 }, (_, n) => n + 1)
/** The nodes work at the same time, because most of a case is waiting. A seed always gets the same node. */
const NODES: readonly NodeKind[] = ['flanneld', 'userspace', 'flanneld', 'kernel', 'flanneld', 'userspace']
const MIN_NAMED_SHARE = 0.85
/** The share says little in a run of fewer broken nodes. */
const MIN_SAMPLE = 100

type CaseResult = 'harmless' | 'named' | 'not named'

/** A host's firewall commonly closes its ports to pods. That is no fault while the host reaches them, or where doctor says so. */
function isClosedOnPurpose(name: string, failing: readonly string[], { connections }: DoctorRun): boolean {
  if (name.startsWith('gateway')) return !failing.includes(name.replace('gateway', 'host'))
  return name === 'published' && connections.some(({ path, result }) => path === name && result === 'denied')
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
  let working = paths.names.filter((name) => ![...before, ...meanwhile, ...after].includes(name))

  const wrong: string[] = []
  if (broken.length > 0 && report.problems.length === 0) wrong.push('in order')
  for (const row of report.connections) {
    if (row.result === 'fails' && working.includes(pathName(row))) wrong.push(`${pathName(row)} works: ${row.reason}`)
  }
  const remedies = [...new Set(report.problems.map(({ remedy }) => commandsIn(remedy)))].filter(Boolean)
  for (const remedy of remedies) {
    await node.shell(remedy)
    const closed = await paths.failing(working)
    if (closed.length > 0) wrong.push(`"${remedy}" closes ${closed.join(', ')}`)
    working = working.filter((name) => !closed.includes(name))
  }

  const [firstSentence = ''] = report.sentence.split(/\. /)
  let result: CaseResult = damage.names.every((name) => name.test(firstSentence)) ? 'named' : 'not named'
  if (broken.length === 0) result = 'harmless'
  const title = `seed ${seed}, ${node.kind}: ${damage.command}`
  const reasons = [...new Set(report.connections.filter((row) => row.result !== 'works').map(({ reason }) => reason))]
  const details = { broken, sentence: report.sentence, reasons, remedies, wrong, ms: Math.round(report.durationMs) }
  console.log(JSON.stringify({ title, result, ...details }))
  expect.soft(wrong, title).toEqual([])
  return result
}

async function runOnNode(kind: NodeKind, seeds: readonly number[]): Promise<CaseResult[]> {
  if (seeds.length === 0) return []
  const node = await ClusterNode.start(kind)
  const paths = new TruePaths(node)
  const results: CaseResult[] = []
  for (const seed of seeds) {
    results.push(await runCase(node, paths, seed))
    await node.restore()
  }
  // A finding that outlasts its case would have hidden a wrong "in order".
  await expect.poll(async () => (await node.doctor()).problems, { timeout: 120_000 }).toEqual([])
  return results
}

test('doctor agrees with real connections, and its remedies close no path', { timeout: 3_600_000 }, async () => {
  const seedsOf = (index: number) => SEEDS.filter((seed) => seed % NODES.length === index)
  const runs = await Promise.allSettled(NODES.map((kind, index) => runOnNode(kind, seedsOf(index))))
  expect.soft(runs.flatMap((run) => (run.status === 'rejected' ? run.reason : []))).toEqual([])
  const results = runs.flatMap((run) => (run.status === 'fulfilled' ? run.value : []))
  const broken = results.filter((result) => result !== 'harmless').length
  const named = results.filter((result) => result === 'named').length
  console.log(`${broken} of ${results.length} changes broke a path; the first sentence named the object of ${named}`)
  if (broken >= MIN_SAMPLE) expect(named / broken).toBeGreaterThanOrEqual(MIN_NAMED_SHARE)
})
