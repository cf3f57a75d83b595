// `npm test`: runs Vitest and ends with the line `N passed, N failed, N skipped`.
//
//   node test/support/run-tests.mjs [--tier NAME] [--project NAME…] [--seed N] [--root DIR] [--minutes N] [--verbose] [FILTER…]
//
// A tier of tiers.mjs gives the defaults of the other arguments. `--verbose` adds Vitest's report, with what tests log.
// `--root` runs the *.test.mjs of another folder with Vitest's globals: test/long/support/test-runner.long.test.ts tests this
// file so.
//
// The whole run has its own network, process and mount namespace (unshare), with its own /run: tests cannot touch the
// machine's network, and two runs cannot disturb each other. Namespaces, devices and processes that a test did not
// remove are found at the end and fail the run. All of them end with the first process of the namespace, also when the
// time limit is reached. Plain JavaScript: no build is needed to run it.
import { spawn, spawnSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { startVitest } from 'vitest/node'
import { ProgressReporter } from './progress-reporter.mjs'
import { TIERS, UNIT } from './tiers.mjs'

const SELF = fileURLToPath(import.meta.url)
const CONFIG = fileURLToPath(new URL('../vitest.config.ts', import.meta.url))
const SWEEP = fileURLToPath(new URL('cluster/sweep.sh', import.meta.url))
const OPEN_PARENTS = fileURLToPath(new URL('open-parents.sh', import.meta.url))
const INSIDE = 'FLANNELETTE_TEST_RUN'
const MAX_SEED = 999_999_999
/** Programs of the run itself, as seen at its end; every other process that still runs was started by a test. */
const OWN = new Set([1, process.pid])
/** Where a container engine or an installed node keeps what flannelette reads by default. Tests find these empty. */
const HIDDEN_DIRECTORIES = '/etc/cni /etc/flannelette /etc/kube-flannel /var/lib/cni /var/lib/flannelette{,-etcd}'
const HIDDEN_FILES = '/etc/default/flannelette /etc/{default,sysconfig}/flanneld'
/** Variables of the caller that would configure the programs under test. */
const HIDDEN_VARIABLES = /^(FLANNELD_|FLANNELETTE_(?!TEST_)|ETCD|KUBE|AWS_|NODE_NAME$|NOTIFY_SOCKET$|\w+_PROXY$)/i

const options = parse(process.argv.slice(2))
if (options.seed !== undefined) process.env.FLANNELETTE_TEST_SEED = options.seed
for (const name of Object.keys(process.env)) if (HIDDEN_VARIABLES.test(name)) delete process.env[name]
const done = process.env[INSIDE] === undefined ? await outside() : await inside()
// `process.exit` would discard what a slow reader of the pipe has not taken yet.
process.stdout.write('', () => process.exit(done))

function parse(argv) {
  const { values, positionals } = parseArgs({
    args: argv,
    allowPositionals: true,
    options: {
      tier: { type: 'string', default: 'test' },
      seed: { type: 'string' },
      project: { type: 'string', multiple: true },
      root: { type: 'string' },
      verbose: { type: 'boolean' },
      minutes: { type: 'string' },
    },
  })
  if (!Object.hasOwn(TIERS, values.tier)) refuse(`--tier must be one of ${Object.keys(TIERS).join(', ')}`)
  const tier = TIERS[values.tier]
  // The run in the namespaces finds the fresh seed in its environment.
  let seed = values.seed ?? process.env.FLANNELETTE_TEST_SEED
  if (seed === undefined && tier.hasFreshSeed) seed = String(randomInt(MAX_SEED))
  if (seed !== undefined && !(/^\d+$/.test(seed) && Number(seed) <= MAX_SEED)) {
    refuse(`the seed must be a whole number from 0 to ${MAX_SEED}`)
  }
  return {
    filters: positionals.length > 0 ? positionals : (tier.filters ?? []),
    root: values.root,
    minutes: Number(values.minutes ?? tier.minutes),
    projects: values.project ?? tier.projects,
    seed,
    verbose: values.verbose,
  }
}

function refuse(message) {
  console.error(message)
  process.exit(2)
}

/** Starts this file again in new namespaces, enforces the time limit, and returns the exit code. */
async function outside() {
  const isolate = ['--mount', '--propagation', 'private', '--net', '--pid', '--fork', '--kill-child', '--mount-proc']
  if (spawnSync('unshare', [...isolate, 'true']).status !== 0) {
    console.log('not privileged: the netns tests are left out (run as root, with the right to make namespaces)')
    options.projects = options.projects.filter((name) => UNIT.includes(name))
    return await inside({ leftOut: ['netns: needs root and the right to make namespaces'] })
  }
  // All of /run: a mount on a directory in it would vanish when a process outside removes that directory.
  // bash is process 1 of the namespace because it reaps orphans, which node would not.
  // The new /sys covers the cgroups, which the nodes of a test cluster need.
  // The arguments of the script: open-parents.sh, and the command line of the run, which begins with Node and this file.
  const script = `ip link set lo up
    mount -t tmpfs tmpfs /run && mkdir /run/netns /run/flannelette /run/cgroup
    mount --rbind /sys/fs/cgroup /run/cgroup
    mount -t sysfs sysfs /sys
    for path in ${HIDDEN_DIRECTORIES}; do [ ! -d $path ] || mount -t tmpfs -o mode=755 tmpfs $path; done
    for path in ${HIDDEN_FILES}; do [ ! -f $path ] || { touch /run/empty; mount --bind /run/empty $path; }; done
    bash "$1" "$2" "$3"
    shift
    "$@" & wait $!`
  // With extra certificates every Node process parses all certificates at its start, for a network that the run lacks.
  const env = { ...process.env, NODE_EXTRA_CA_CERTS: undefined, [INSIDE]: String(process.pid) }
  const child = spawn(
    'unshare',
    [...isolate, 'bash', '-c', script, 'run-tests', OPEN_PARENTS, process.execPath, SELF, ...process.argv.slice(2)],
    { stdio: ['ignore', 'inherit', 'inherit'], env },
  )
  let killed = ''
  const kill = (why) => {
    killed = why
    child.kill('SIGKILL')
  }
  const limit = setTimeout(() => kill(`the time limit of ${options.minutes} minutes`), options.minutes * 60_000)
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => kill(signal))
  const code = await new Promise((resolve) => child.on('exit', (status) => resolve(status ?? 1)))
  clearTimeout(limit)
  // Cgroups belong to no namespace, so those of a test cluster outlive a run that was killed. Its processes end
  // a moment after unshare.
  spawnSync('bash', [SWEEP, killed === '' ? '0' : '5'], { stdio: 'inherit' })
  if (killed === '') return code
  console.log(`\nstopped by ${killed}; all processes and namespaces of the run are gone with it`)
  console.log('0 passed, 1 failed, 0 skipped')
  return killed.startsWith('SIG') ? 130 : 1
}

/** Runs the tests in this process and prints the results. */
async function inside({ leftOut = [] } = {}) {
  printSeed()
  const before = { namespaces: namespaces(), processes: new Set(processes().map(({ pid }) => pid)) }
  const vitest = await startVitest('test', options.filters, {
    watch: false,
    reporters: [...(options.verbose ? ['default'] : []), new ProgressReporter()],
    passWithNoTests: true, // report() fails a run without tests
    ...(options.root === undefined
      ? { project: options.projects, config: CONFIG }
      : { root: options.root, config: false, globals: true, include: ['*.test.mjs'] }),
  })
  const outcome = countTests(vitest)
  await vitest.close()
  if (process.env[INSIDE] !== undefined) outcome.failures.push(...leftovers(before))
  printSeed()
  return report(outcome, leftOut)
}

function printSeed() {
  if (options.seed !== undefined) console.log(`seed ${options.seed}; add --seed ${options.seed} to repeat this run`)
}

function countTests(vitest) {
  const outcome = { passed: 0, skips: [], failures: [] }
  for (const module of vitest.state.getTestModules()) {
    for (const error of module.errors()) outcome.failures.push(`${module.relativeModuleId}: ${error.message}`)
    for (const suite of module.children.allSuites()) {
      if (suite.errors().length > 0) outcome.failures.push(`${module.relativeModuleId}: a hook of ${suite.fullName}`)
    }
    for (const test of module.children.allTests()) {
      const result = test.result()
      if (result.state === 'passed') outcome.passed += 1
      else if (result.state === 'failed') outcome.failures.push(`${module.relativeModuleId}: ${test.fullName}`)
      else if (result.state === 'skipped' && result.note) outcome.skips.push(`${test.fullName}: ${result.note}`)
      else outcome.failures.push(`${module.relativeModuleId}: ${test.fullName}: ${result.state} without a reason`)
    }
  }
  for (const error of vitest.state.getUnhandledErrors()) outcome.failures.push(`unhandled: ${error?.message ?? error}`)
  return outcome
}

function report({ passed, skips, failures }, leftOut) {
  for (const skip of [...skips, ...leftOut]) console.log(`skipped  ${skip}`)
  for (const failure of failures) console.log(`failed   ${failure}`)
  const bad = failures.length
  if (passed + bad === 0) console.log('failed   no test ran')
  console.log(`${passed} passed, ${bad} failed, ${skips.length + leftOut.length} skipped`)
  return bad > 0 || passed === 0 ? 1 : 0
}

/** Namespaces, links and processes that the tests should have removed. */
function leftovers(before) {
  const names = [...namespaces()].filter((name) => !before.namespaces.has(name))
  const links = [...linksHere()].filter((name) => name !== 'lo')
  // A process that was told to stop may need a moment to end, seconds on a busy machine.
  for (let tries = 0; tries < 100 && strayProcesses(before).length > 0; tries += 1) spawnSync('sleep', ['0.1'])
  return [
    ...names.map((name) => `not removed: network namespace ${name}`),
    ...links.map((name) => `not removed: network device ${name} in the namespace of the run`),
    ...strayProcesses(before).map(({ pid, words }) => `not removed: process ${pid}: ${words}`),
  ]
}

function strayProcesses(before) {
  return processes().filter(({ pid, words }) => !OWN.has(pid) && !before.processes.has(pid) && !isOwnTool(words))
}

/** Vitest's bundler keeps a service process until its parent ends. */
function isOwnTool(words) {
  return words.includes('/esbuild ') || words.includes('node_modules/vitest/')
}

function namespaces() {
  try {
    return new Set(readdirSync('/run/netns'))
  } catch {
    return new Set()
  }
}

function linksHere() {
  const { stdout } = spawnSync('ip', ['-json', 'link', 'show'], { encoding: 'utf8' })
  return JSON.parse(stdout || '[]').map(({ ifname }) => ifname)
}

function processes() {
  const found = []
  for (const entry of readdirSync('/proc')) {
    if (!/^\d+$/.test(entry)) continue
    try {
      const words = readFileSync(`/proc/${entry}/cmdline`, 'latin1').replaceAll('\0', ' ').trim()
      // Kernel threads and zombies have no command line.
      if (words !== '') found.push({ pid: Number(entry), words })
    } catch {
      // The process ended after the directory was listed.
    }
  }
  return found
}
