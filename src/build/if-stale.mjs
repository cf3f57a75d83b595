// Runs `npm run build` unless dist/ was built from the sources as they are. npm's `prepare` and the setup of the tests
// both build through this file, so a fresh clone is built once.
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const INPUTS = ['src', 'dataplane', 'bench', 'package.json', 'package-lock.json', 'tsconfig.json']
const STAMP = 'dist/.fingerprint'

/** Returns path, size and time of each file at or below `path`, apart from those that the build writes. */
function describeFiles(path) {
  const found = statSync(path, { throwIfNoEntry: false })
  if (found === undefined || path.endsWith('.generated.ts')) return []
  if (!found.isDirectory()) return [`${path} ${found.size} ${found.mtimeMs}`]
  return readdirSync(path).flatMap((name) => describeFiles(join(path, name)))
}

process.chdir(fileURLToPath(new URL('../..', import.meta.url)))
const fingerprint = createHash('sha256').update(INPUTS.flatMap(describeFiles).sort().join('\n')).digest('hex')
if (!existsSync(STAMP) || readFileSync(STAMP, 'utf8') !== fingerprint) {
  if (process.argv.includes('--announce')) process.stderr.write('setup: building\n')
  if (spawnSync('npm', ['run', '--silent', 'build'], { stdio: 'inherit' }).status !== 0) process.exit(1)
  writeFileSync(STAMP, fingerprint)
}
