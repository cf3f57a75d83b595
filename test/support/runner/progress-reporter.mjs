// The reporter of run-tests.mjs. It prints a line of progress now and then, and each failure at once, because a run may
// take an hour or be stopped. What a test has logged appears only if it fails, or with `--verbose`.
const PROGRESS_MS = 20_000

export class ProgressReporter {
  #startMs = performance.now()
  #totalFiles = 0
  #finishedFiles = 0
  #counts = { passed: 0, failed: 0, skipped: 0, pending: 0 }
  /** Paths of the running files, the oldest first. */
  #running = new Set()
  /** Console output by the id of its test, suite or file. */
  #logs = new Map()
  #timer

  onTestRunStart(files) {
    this.#totalFiles = files.length
    this.#printProgress()
    this.#timer = setInterval(() => this.#printProgress(), PROGRESS_MS).unref()
  }

  onTestModuleQueued(file) {
    this.#running.add(file.relativeModuleId)
  }

  onUserConsoleLog({ taskId, content }) {
    this.#logs.set(taskId, (this.#logs.get(taskId) ?? '') + content)
  }

  onTestCaseResult(test) {
    const { state, errors } = test.result()
    this.#counts[state] += 1
    this.#finish(test, state === 'failed' ? errors : [])
  }

  onTestSuiteResult(suite) {
    this.#finish(suite, suite.errors())
  }

  onTestModuleEnd(file) {
    this.#running.delete(file.relativeModuleId)
    this.#finishedFiles += 1
    this.#finish(file, file.errors())
  }

  onTestRunEnd(_files, unhandledErrors) {
    clearInterval(this.#timer)
    for (const error of unhandledErrors) printError(`unhandled in ${error.VITEST_TEST_PATH ?? 'the run'}`, error)
    this.#printProgress()
  }

  #finish(task, errors) {
    const log = this.#logs.get(task.id) ?? ''
    this.#logs.delete(task.id)
    if (errors.length === 0) return
    const path = (task.module ?? task).relativeModuleId
    console.log(`\nFAIL ${path}\n${log}`.trimEnd())
    for (const error of errors) printError(task.fullName ?? path, error)
  }

  #printProgress() {
    const seconds = Math.round((performance.now() - this.#startMs) / 1000)
    const time = `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`
    const { passed, failed } = this.#counts
    const [oldest] = this.#running
    const line = `${time.padEnd(8)} files ${this.#finishedFiles}/${this.#totalFiles}, passed ${passed}, failed ${failed}`
    console.log(oldest === undefined ? line : `${line}; running ${oldest}`)
  }
}

/** `stacks` holds the frames at their places in the sources; the lines of `stack` are those of the compiled code. */
function printError(title, error) {
  console.log(`${title}: ${error.name ?? 'Error'}: ${error.message ?? error}`)
  for (const { file, line, column } of error.stacks ?? []) console.log(`    at ${file}:${line}:${column}`)
  if (error.diff) console.log(error.diff)
  if (error.cause) printError('caused by', error.cause)
}
