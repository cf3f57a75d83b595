// The result of each test file of a run. Results are saved as they come, so that `--resume` can continue a run that has failed
// or was stopped.
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { unmetRequirement } from './requirements.mjs'

/** Variables that change what the tests do. */
const SETTINGS = [
  'DAEMON_FLAGS',
  'FLANNELETTE_TEST_ROUNDS',
  'FLANNELETTE_TEST_SEED',
  'FLANNELETTE_TEST_SEEDS',
  'FLANNELETTE_TEST_SOAK',
]

const MAX_CAUSE_CHARACTERS = 300

/** A reporter of Vitest. */
export class Results {
  /** Files that have passed in an earlier run. */
  kept = []
  /** Files of this run. */
  fresh = []
  /** Pairs of a reason and the path of a file that was not loaded. */
  leftOut = []
  #startMs = new Map()
  #commit
  #path

  /** Each selection of tests has its own file, so that the trial of a fix does not replace the results of a long run. */
  constructor({ root = '.', projects, filters }) {
    const selection = JSON.stringify([projects, filters, process.version, SETTINGS.map((name) => process.env[name])])
    this.#path = `${root}/.vitest/run-${createHash('sha256').update(selection).digest('hex').slice(0, 12)}.json`
    this.#commit = describeCommit(root)
  }

  /** Keeps the saved results of those `paths` whose tests have all passed. */
  resume(paths) {
    try {
      const saved = JSON.parse(readFileSync(this.#path, 'utf8'))
      this.kept = saved.filter(
        ({ path, failures, skips }) => paths.includes(path) && failures.length + skips.length === 0,
      )
    } catch {
      console.log('no run with these arguments is saved, so all files run')
    }
  }

  onTestRunStart() {
    this.#save(this.kept)
  }

  onTestModuleQueued(file) {
    this.#startMs.set(file.moduleId, performance.now())
  }

  onTestModuleEnd(file) {
    const seconds = (performance.now() - this.#startMs.get(file.moduleId)) / 1000
    const { cpuSeconds = 0 } = file.meta()
    this.fresh.push({ path: file.relativeModuleId, commit: this.#commit, seconds, cpuSeconds, ...countTests(file) })
    this.#save([...this.kept, ...this.fresh])
  }

  leaveOut(path, reason) {
    this.leftOut.push([reason, path])
  }

  /** Adds a failure that no test has reported. */
  fail(path, failure) {
    const result = this.fresh.find((file) => file.path === path)
    if (result !== undefined) result.failures.push(failure)
    else
      this.fresh.push({
        path,
        commit: this.#commit,
        seconds: 0,
        cpuSeconds: 0,
        passed: 0,
        skips: [],
        failures: [failure],
      })
    this.#save([...this.kept, ...this.fresh])
  }

  /** Makes `--resume` repeat all files of this run. */
  distrust() {
    this.#save(this.kept)
  }

  #save(results) {
    const temporary = `${this.#path}.${process.env.FLANNELETTE_TEST_RUN ?? process.pid}`
    mkdirSync(dirname(this.#path), { recursive: true })
    writeFileSync(temporary, JSON.stringify(results))
    renameSync(temporary, this.#path)
  }
}

function describeCommit(root) {
  const words = ['describe', '--always', '--exclude=*', '--dirty= with uncommitted changes']
  const { status, stdout } = spawnSync('git', words, { cwd: root, encoding: 'utf8' })
  return status === 0 ? `commit ${stdout.trim()}` : 'an unknown commit'
}

function countTests(file) {
  const failures = file.errors().map((error) => error.message)
  const skips = []
  let passed = 0
  for (const suite of file.children.allSuites()) {
    if (suite.errors().length > 0) failures.push(withCause(`a hook of ${suite.fullName}`, suite.errors()))
  }
  for (const test of file.children.allTests()) {
    const { state, note, errors } = test.result()
    const reason = note || unmetRequirement(test.tags)
    if (state === 'passed') passed += 1
    else if (state === 'failed') failures.push(withCause(test.fullName, errors))
    else if (state === 'skipped' && reason) skips.push(reason)
    else failures.push(`${test.fullName}: ${state} without a reason`)
  }
  return { passed, skips, failures }
}

/** Services for CI may show only the end of a long output, so the summary repeats how and where each failure began. */
function withCause(name, [{ message, stacks = [] }]) {
  const frame = stacks.find(({ file }) => file.includes('.test.'))
  const place = frame === undefined ? '' : ` (line ${frame.line})`
  return `${name}${place}: ${String(message).split('\n')[0].slice(0, MAX_CAUSE_CHARACTERS)}`
}
