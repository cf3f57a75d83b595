// Runs the selected test files with Vitest in this process.
import { relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { createVitest } from 'vitest/node'
import { SLOW, UNPRIVILEGED } from '../tiers.mjs'
import { WATCHED_POOL } from './hang-limit.mjs'
import { watchLeftovers } from './leftovers.mjs'
import { ProgressReporter } from './progress-reporter.mjs'
import { checkSandbox, requirementTags, unmetRequirementsOfFile } from './requirements.mjs'
import { Results } from './results.mjs'
import { isInSandbox } from './sandbox.mjs'
import { printOmissions, printSummary } from './summary.mjs'

const CONFIG = fileURLToPath(new URL('../../vitest.config.ts', import.meta.url))
const COUNT_CPU_TIME = fileURLToPath(new URL('count-cpu-time.mjs', import.meta.url))

/** Resolves with the exit code. */
export async function runVitest(options) {
  printSeed(options)
  const findLeftovers = isInSandbox() ? watchLeftovers() : async () => []
  const results = new Results(options)
  const vitest = await openVitest(options, results)
  const pathOf = (moduleId) => relative(vitest.config.root, moduleId)

  const matching = await vitest.globTestSpecifications(options.filters)
  const selected = matching.filter(({ moduleId }) => !(options.isQuick && moduleId.includes(SLOW)))
  if (options.resume) results.resume(selected.map(({ moduleId }) => pathOf(moduleId)))
  const isAmong = (files, { moduleId }) => files.some(({ path }) => path === pathOf(moduleId))
  const due = []
  for (const file of selected) {
    if (isAmong(results.kept, file)) continue
    // Outside the sandbox even the import of such a file could touch the machine's network.
    const reason = UNPRIVILEGED.includes(file.project.name) ? null : checkSandbox()
    if (reason === null) due.push(file)
    else results.leaveOut(pathOf(file.moduleId), reason)
  }
  const unmet = due.flatMap(({ moduleId }) =>
    unmetRequirementsOfFile(moduleId).map((reason) => [reason, pathOf(moduleId)]),
  )
  printOmissions(results.leftOut, unmet, options)
  const { unhandledErrors } = await vitest.runTestSpecifications(due)
  await vitest.close()

  for (const file of due) {
    if (!isAmong(results.fresh, file)) results.fail(pathOf(file.moduleId), 'the file did not reach its end')
  }
  const otherFailures = await findLeftovers()
  for (const error of unhandledErrors) {
    const failure = `unhandled: ${error?.message ?? error}`
    if (error?.VITEST_TEST_PATH) results.fail(pathOf(error.VITEST_TEST_PATH), failure)
    else otherFailures.push(failure)
  }
  // A file that fails often leaves something behind. If none has failed, any of them may be the cause.
  if (otherFailures.length > 0 && results.fresh.every(({ failures }) => failures.length === 0)) results.distrust()
  printSeed(options)
  return printSummary(results, otherFailures, options)
}

async function openVitest({ root, projects, minutes, verbose }, results) {
  process.env.FLANNELETTE_TEST_HANG_MINUTES = minutes ?? ''
  const tests = root === undefined ? { config: CONFIG, project: projects } : plainFolder(root)
  const reporters = [...(verbose ? ['default'] : []), new ProgressReporter(), results]
  const vitest = await createVitest('test', { ...tests, reporters, watch: false })
  await vitest.standalone()
  return vitest
}

function plainFolder(root) {
  const settings = { pool: WATCHED_POOL, tags: requirementTags(), setupFiles: [COUNT_CPU_TIME], testTimeout: 120_000 }
  return { ...settings, root, config: false, globals: true, include: ['*.test.mjs'] }
}

function printSeed({ seed }) {
  if (seed !== undefined) console.log(`seed ${seed}; add --seed ${seed} to repeat this run`)
}
