// The first and last lines of a run. The first say what it leaves out. The last give the slowest files, those over their budget,
// the commits of resumed results, skips by reason, failures, and the sums.
import { budgetSecondsOf } from '../tiers.mjs'

const SLOWEST_FILES = 5
/** A reason with this beginning names nothing that the machine lacks, so `--strict` accepts it. */
const NOT_APPLICABLE = 'not applicable: '

/**
 * Prints the first lines. Both lists have pairs of a reason and a path.
 * @param {[string, string][]} wholeFiles
 * @param {[string, string][]} someTests
 */
export function printOmissions(wholeFiles, someTests, { leavesOut, verbose }) {
  if (leavesOut !== undefined) console.log(`left out ${leavesOut}`)
  for (const [reason, paths] of groupPaths(wholeFiles)) console.log(`left out ${nameFiles(paths, verbose)}: ${reason}`)
  for (const [reason, paths] of groupPaths(someTests)) {
    console.log(`left out tests in ${nameFiles(paths, verbose)}: ${reason}`)
  }
}

/** Prints the last lines, and returns the exit code. `otherFailures` belong to no file. */
export function printSummary({ kept, fresh, leftOut }, otherFailures, { isQuick, rounds, strict, verbose }) {
  const files = [...kept, ...fresh]
  printSlowest(fresh, verbose ? fresh.length : SLOWEST_FILES)
  if (isQuick && rounds === 'few') printOverBudget(fresh)
  if (kept.length > 0) {
    printOrigins('kept    ', kept, verbose)
    printOrigins('ran now ', fresh, verbose)
  }

  const sums = { passed: files.reduce((sum, { passed }) => sum + passed, 0), failed: 0, skipped: 0 }
  const printSkip = (what, reason, number) => {
    const isFailure = strict && !reason.startsWith(NOT_APPLICABLE)
    console.log(isFailure ? `failed   ${what} cannot run: ${reason}` : `skipped  ${what}: ${reason}`)
    sums[isFailure ? 'failed' : 'skipped'] += number
  }
  for (const [reason, paths] of groupPaths(leftOut)) printSkip(nameFiles(paths, verbose), reason, paths.length)
  const skips = files.flatMap(({ path, skips }) => skips.map((reason) => [reason, path]))
  for (const [reason, paths] of groupPaths(skips)) {
    printSkip(`${count(paths.length, 'test')} in ${nameFiles(paths, verbose)}`, reason, paths.length)
  }

  const failures = files.flatMap(({ path, failures }) => failures.map((failure) => `${path}: ${failure}`))
  for (const failure of [...failures, ...otherFailures]) {
    console.log(`failed   ${failure}`)
    sums.failed += 1
  }
  if (sums.passed + sums.failed === 0) console.log('failed   no test ran')
  if (failures.length > 0 && files.length > 1)
    console.log('to repeat only the files that have not passed, add --resume')
  console.log(`${sums.passed} passed, ${sums.failed} failed, ${sums.skipped} skipped`)
  return sums.failed > 0 || sums.passed === 0 ? 1 : 0
}

function printSlowest(files, limit) {
  if (files.length < 2) return
  const slowest = files.toSorted((a, b) => b.seconds - a.seconds).slice(0, limit)
  for (const { path, seconds } of slowest) console.log(`slowest  ${seconds.toFixed(0).padStart(3)} s  ${path}`)
}

/** A slower or busier machine needs more CPU time for the same test, so this fails no run. */
function printOverBudget(files) {
  const costly = files.filter(({ path, cpuSeconds }) => cpuSeconds > budgetSecondsOf(path))
  for (const { path, cpuSeconds } of costly) {
    console.log(`costly   ${path}: ${cpuSeconds.toFixed(1)} s of CPU time, budget ${budgetSecondsOf(path)} s`)
  }
  if (costly.length > 0) console.log('make a costly file cheaper, or let its name end in .slow.test.ts')
}

function printOrigins(label, files, verbose) {
  for (const [commit, paths] of groupPaths(files.map((file) => [file.commit, file.path]))) {
    console.log(`${label} ${commit}: ${nameFiles(paths, verbose)}`)
  }
}

/** Turns pairs of a key and a path into a map from each key to its paths. */
function groupPaths(pairs) {
  const groups = new Map()
  for (const [key, path] of pairs) {
    if (!groups.has(key)) groups.set(key, [])
    groups.get(key).push(path)
  }
  return groups
}

/** Names a few files by their paths, and many by their number and folders. */
function nameFiles(paths, verbose) {
  const files = [...new Set(paths)].sort()
  if (verbose || files.length <= 2) return files.join(', ')
  const folders = [...new Set(files.map((path) => path.split('/').slice(0, -1).slice(0, 2).join('/')))]
  return folders.length > 3 ? count(files.length, 'file') : `${count(files.length, 'file')} of ${folders.join(', ')}`
}

function count(number, noun) {
  return `${number} ${noun}${number === 1 ? '' : 's'}`
}
