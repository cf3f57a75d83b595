// `npm test`: runs Vitest and ends with the line `N passed, N failed, N skipped`. test/README.md explains the arguments.
//
// `--root` runs the *.test.mjs of another folder with Vitest's globals: test/long/support/test-runner.long.test.ts tests this
// file so. The runner is plain JavaScript, which needs no build.
import { readOptions } from './runner/options.mjs'
import { useRunFolder } from './runner/run-folder.mjs'
import { cleanEnvironment, findSandbox, isInSandbox, runInSandbox } from './runner/sandbox.mjs'

const options = readOptions(process.argv.slice(2))
// The run in the sandbox finds a fresh seed here, as the tests do.
if (options.seed !== undefined) process.env.FLANNELETTE_TEST_SEED = options.seed
process.env.FLANNELETTE_TEST_ROUNDS = options.rounds
cleanEnvironment()
if (!isInSandbox()) useRunFolder()
const exitCode = await run()
// `process.exit` would discard what a slow reader of the pipe has not taken yet.
process.stdout.write('', () => process.exit(exitCode))

async function run() {
  const sandbox = isInSandbox() ? null : findSandbox()
  if (sandbox !== null) return runInSandbox(sandbox, [process.execPath, ...process.argv.slice(1)])
  // Only the process that runs the tests loads Vitest.
  const { runVitest } = await import('./runner/run-vitest.mjs')
  return runVitest(options)
}
