// How Vitest finds and runs the tests. `npm test` runs the projects unit, isolated and netns, `npm run test:all` the others
// as well: measured (first, while the machine is at its quietest), uml, k8s, compat and long.
import { readdirSync, readFileSync } from 'node:fs'
import { defineConfig, type TestUserConfig } from 'vitest/config'
import { BaseSequencer, type TestSpecification } from 'vitest/node'

const LONG = ['test/long/**/*.test.ts', 'test/**/*.long.test.ts']
const NETNS = 'test/netns/**/*.test.ts'
const UML = 'test/uml/**/*.test.ts'
const K8S = 'test/k8s/**/*.test.ts'
const MEASURED = 'test/measured/**/*.test.ts'
const COMPAT = 'test/compat/**/*.test.ts'
const NOT_UNIT = [NETNS, UML, K8S, COMPAT, MEASURED, ...LONG]

/** A file cannot share its process if it replaces modules or timers, or measures memory. */
const NEEDS_OWN_PROCESS = /\b(vi\.(mock|doMock|resetModules|useFakeTimers)|memoryUsage)\(/
const ISOLATED = readdirSync('test', { recursive: true, encoding: 'utf8' })
  .map((path) => `test/${path}`)
  .filter((path) => path.endsWith('.test.ts') && NEEDS_OWN_PROCESS.test(readFileSync(path, 'utf8')))

/** In the order in which they run. The time limits catch hangs: a busy machine alone never reaches them. */
const PROJECTS: Record<string, TestUserConfig> = {
  // Needs no privilege. Files share their process, whose start would take longer than most of them do.
  unit: {
    include: ['test/**/*.test.ts'],
    exclude: [...NOT_UNIT, ...ISOLATED],
    maxWorkers: 2,
    isolate: false,
  },
  // Unit tests with a process for each file.
  isolated: { include: ISOLATED, exclude: NOT_UNIT, maxWorkers: 2 },
  // Counts that a busy machine would disturb: garbage collections, wake-ups, lost packets. Alone on the machine.
  measured: { include: [MEASURED], maxWorkers: 1, testTimeout: 1_200_000, hookTimeout: 120_000 },
  // Real devices and kernel peers in network namespaces. The tests mostly wait, so three files share two cores.
  netns: { include: [NETNS], exclude: LONG, maxWorkers: 3, testTimeout: 180_000, hookTimeout: 180_000 },
  // A second kernel as a process, which is slow.
  uml: { include: [UML], maxWorkers: 2, testTimeout: 240_000, hookTimeout: 120_000 },
  // A real API server for each file.
  k8s: { include: [K8S], maxWorkers: 2, testTimeout: 300_000, hookTimeout: 180_000 },
  // Against builds of the released commits.
  compat: { include: [COMPAT], maxWorkers: 1, testTimeout: 300_000, hookTimeout: 120_000 },
  // Minutes each: gigabytes, millions of packets, outages, whole matrices. Many of them wait for timers.
  long: { include: LONG, maxWorkers: 3, testTimeout: 1_200_000, hookTimeout: 120_000 },
  // Writes the pictures and output of the docs. Only `npm run picture` runs it.
  pictures: { include: ['test/pictures/*.ts'], maxWorkers: 1, testTimeout: 120_000, hookTimeout: 60_000 },
}

/** What a test polls for comes within milliseconds; a busy machine may take seconds. */
const DEFAULTS = { testTimeout: 30_000, hookTimeout: 30_000, expect: { poll: { timeout: 10_000 } } }

/** In a fresh clone Vitest starts the largest files first. Files that run scenarios are small but slow. */
class ScenariosFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isSlow = ({ moduleId }: TestSpecification) =>
      /support\/(scenarios|uml)\//.test(readFileSync(moduleId, 'utf8'))
    const sorted = await super.sort(files)
    return [...sorted.filter(isSlow), ...sorted.filter((file) => !isSlow(file))]
  }
}

export default defineConfig({
  test: {
    sequence: { sequencer: ScenariosFirst },
    projects: Object.entries(PROJECTS).map(([name, project], groupOrder) => ({
      test: { ...DEFAULTS, ...project, name, setupFiles: 'test/support/equal-bytes.ts', sequence: { groupOrder } },
    })),
  },
})
