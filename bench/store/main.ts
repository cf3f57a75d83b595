// `npm run bench:part -- store`: what the gate costs the nodes that watch the leases, and how long hosts wait for their logins.
// With the argument `watches` or `joins` only that part runs. `--nodes` and `--hosts` set their sizes.
// It runs in a network namespace of its own.
import { execFileSync, spawnSync } from 'node:child_process'
import { parseArgs } from 'node:util'
import { addSbinToPath } from '../../src/host/search-path.ts'
import { measureJoins } from './joins.ts'
import { measureWatches } from './watches.ts'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    nodes: { type: 'string', default: '1000' },
    hosts: { type: 'string', default: '50' },
    'in-namespace': { type: 'boolean' },
  },
})

addSbinToPath()
if (values['in-namespace']) {
  execFileSync('ip', ['link', 'set', 'lo', 'up'])
  if (!positionals.includes('joins')) await measureWatches(Number(values.nodes))
  if (!positionals.includes('watches')) await measureJoins(Number(values.hosts))
} else {
  const { status } = spawnSync('unshare', ['--net', ...process.argv, '--in-namespace'], { stdio: 'inherit' })
  process.exitCode = status ?? 1
}
