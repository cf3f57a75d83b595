// A run has its own network, process and mount namespace, with its own /run: tests cannot touch the machine's network, and
// two runs cannot disturb each other. All that the tests have started ends with the first process of the sandbox.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'

const SCRIPT = fileURLToPath(new URL('sandbox.sh', import.meta.url))
const SWEEP = fileURLToPath(new URL('../cluster/sweep.sh', import.meta.url))
const INSIDE = 'FLANNELETTE_TEST_RUN'
const NAMESPACES = ['--mount', '--propagation', 'private', '--net', '--pid', '--fork', '--kill-child', '--mount-proc']
/** Arguments of `unshare`, the best first. In a user namespace an ordinary user is root, but no other user exists. */
const SANDBOXES = [
  [...NAMESPACES, 'bash', SCRIPT, 'root'],
  ['--map-root-user', ...NAMESPACES, 'bash', SCRIPT, 'user'],
]
/** Variables of the caller that would configure the programs under test. */
const HIDDEN_VARIABLES = /^(FLANNELD_|FLANNELETTE_(?!TEST_)|ETCD|KUBE|AWS_|NODE_NAME$|NOTIFY_SOCKET$|\w+_PROXY$)/i
const DISPLAY_VARIABLES = /^(LC_\w+|LANGUAGE|COLUMNS|FORCE_COLOR)$/

export function isInSandbox() {
  return process.env[INSIDE] !== undefined
}

/** Gives the tests the same environment, whoever starts them. */
export function cleanEnvironment() {
  for (const name of Object.keys(process.env)) if (HIDDEN_VARIABLES.test(name)) delete process.env[name]
  // Commands choose their signs, colours and width by these.
  for (const name of Object.keys(process.env)) if (DISPLAY_VARIABLES.test(name)) delete process.env[name]
  process.env.LANG = 'C.UTF-8'
  process.env.TERM = 'xterm'
  // With extra certificates every Node process parses all certificates at its start, for a network that tests do not use.
  delete process.env.NODE_EXTRA_CA_CERTS
  // An ordinary user has no sbin in PATH, and neither has root after a plain `su`.
  const folders = [...process.env.PATH.split(':'), dirname(process.execPath), '/usr/local/sbin', '/usr/sbin', '/sbin']
  process.env.PATH = [...new Set(folders)].join(':')
  process.umask(0o022)
}

/** Returns `null` if the machine allows none. */
export function findSandbox() {
  return SANDBOXES.find((sandbox) => spawnSync('unshare', sandbox).status === 0) ?? null
}

/** Resolves with the exit code of `argv`. */
export async function runInSandbox(sandbox, argv) {
  const env = { ...process.env, [INSIDE]: String(process.pid) }
  const child = spawn('unshare', [...sandbox, ...argv], { stdio: ['ignore', 'inherit', 'inherit'], env })
  let interruption = null
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
    process.on(signal, () => {
      interruption = signal
      child.kill('SIGKILL')
    })
  }
  const [exitCode] = await once(child, 'exit')
  // Cgroups belong to no namespace, so those of a test cluster outlive a run that was killed. Its processes end
  // a moment after unshare.
  spawnSync('bash', [SWEEP, interruption === null ? '0' : '5'], { stdio: 'inherit' })
  if (interruption === null) return exitCode ?? 1
  console.log(
    `\nstopped by ${interruption}, with all processes and namespaces of the run; to continue it, add --resume`,
  )
  console.log('0 passed, 1 failed, 0 skipped')
  return 130
}
