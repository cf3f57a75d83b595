// `npm run test:part -- soak`: checks the arguments, and runs the soak's test in the namespaces of run-tests.mjs.
import { spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'

const USAGE = 'usage: npm run test:part -- soak [--seed N] [--minutes M] [--backend vxlan|wireguard]'
const RUNNER = fileURLToPath(new URL('../run-tests.mjs', import.meta.url))
const TEST_FILE = 'test/long/daemon/soak.long.test.ts'
const BACKENDS = ['vxlan', 'wireguard']
const MAX_SEED = 2 ** 32 - 1
const MAX_MINUTES = 1440
const DEFAULT_MINUTES = 20

const settings = readSettings(process.argv.slice(2))
const command = `npm run test:part -- soak --seed ${settings.seed} --minutes ${settings.minutes} --backend ${settings.backend}`
console.log(command)
// The soak limits each of its waits. This limit only catches a hang of the soak itself.
const limitMinutes = 5 * settings.minutes + 20
const runner = spawn(
  process.execPath,
  [RUNNER, '--verbose', '--project', 'long', '--minutes', String(limitMinutes), TEST_FILE],
  {
    stdio: 'inherit',
    env: { ...process.env, FLANNELETTE_TEST_SOAK: JSON.stringify(settings) },
  },
)
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => runner.kill(signal))
const [exitCode] = await once(runner, 'exit')
if (exitCode !== 0) console.log(`to repeat this soak: ${command}`)
process.exit(exitCode ?? 1)

function readSettings(args) {
  try {
    const text = { type: 'string' }
    const { values } = parseArgs({ args, options: { seed: text, minutes: text, backend: text } })
    const { seed = String(randomInt(MAX_SEED)), minutes = String(DEFAULT_MINUTES), backend = 'vxlan' } = values
    if (!BACKENDS.includes(backend)) throw new Error(`--backend must be ${BACKENDS.join(' or ')}, not "${backend}"`)
    return {
      seed: wholeNumber('--seed', seed, 0, MAX_SEED),
      minutes: wholeNumber('--minutes', minutes, 1, MAX_MINUTES),
      backend,
    }
  } catch (error) {
    console.error(`${error.message}\n${USAGE}`)
    process.exit(2)
  }
}

function wholeNumber(flag, text, min, max) {
  const number = Number(text)
  if (/^\d+$/.test(text) && number >= min && number <= max) return number
  throw new Error(`${flag} must be a whole number from ${min} to ${max}, not "${text}"`)
}
