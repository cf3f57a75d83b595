// The completion scripts in real, interactive shells.
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { HEALTHY } from '../../support/docs/status-example.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

test.for([
  ['bash', '--norc', 'source <(flannelette completion bash)'],
  ['zsh', '-f', 'bindkey -e; autoload compinit; compinit -uD; source <(flannelette completion zsh)'],
  [
    'fish',
    '--no-config',
    'set fish_autosuggestion_enabled 0; fish_default_key_bindings; flannelette completion fish | source',
  ],
] as const)(
  'Tab in %s completes a choice, a file, and the IPv6 address of a peer',
  { timeout: 60_000 },
  ([shell, flags, setup], { skip }) => {
    for (const program of ['zsh', shell])
      if (spawnSync(program, ['--version']).error) skip(`${program} is not installed`)
    const cwd = temporaryDirectory()
    const peers = [{ ...HEALTHY.peers[0], publicIp: 'fd00::77' }]
    writeFileSync(join(cwd, 'status.json'), JSON.stringify({ ...HEALTHY, peers }))
    writeFileSync(join(cwd, 'flannelette'), `#!/bin/sh\nexec '${process.execPath}' '${ROOT}/dist/src/main.js' "$@"\n`, {
      mode: 0o755,
    })
    const lines = {
      'flannelette run --dataplane=k': 'ernel',
      'flannelette run --subnet-file=sta': 'tus.json',
      'flannelette ping --state-dir . fd00:': ':77',
    }
    const argv = [
      '-f',
      join(ROOT, 'test/support/commands/press-tab.zsh'),
      `${shell} ${flags}`,
      setup,
      ...Object.keys(lines),
    ]
    const env = { PATH: `${cwd}:${process.env.PATH}`, HOME: cwd, TERM: 'dumb' }
    const { stdout } = spawnSync('zsh', argv, { cwd, env, encoding: 'utf8', timeout: 50_000 })
    expect(stdout.trim().split('\n')).toEqual(Object.entries(lines).map((parts) => parts.join('')))
  },
)
