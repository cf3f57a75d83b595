// The package's upgrade corrects the spelling in the file of options, and the host keeps its flags.
import { lstatSync, mkdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { unitStartOf } from '../../../../src/cli/start-flags.ts'
import { attempt, run } from '../../../../src/host/command.ts'
import { relocatedScript } from '../../../support/compat/relocated-script.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { flannelette } from '../../../support/lab/daemon-under-test.ts'
import { ROOT } from '../../../support/rules/source-tree.ts'

/** Installs the program and its script on a host without systemd, whose file of options is a link. */
function hostWith(options: string) {
  const root = temporaryDirectory()
  for (const folder of ['bin', 'lib', 'etc/default']) mkdirSync(`${root}/${folder}`, { recursive: true })
  writeFileSync(`${root}/bin/flannelette`, `#!/bin/sh\nexec ${flannelette().join(' ')} "$@"\n`, { mode: 0o755 })
  writeFileSync(`${root}/lib/service`, relocatedScript(`${ROOT}/src/build/package/service.sh`, root))
  const path = `${root}/etc/default/flannelette`
  writeFileSync(`${root}/options`, options, { mode: 0o600, encoding: 'latin1' })
  symlinkSync(`${root}/options`, path)
  async function upgrade(): Promise<string> {
    await run(['sh', `${root}/lib/service`, 'installed', '0.12.0'], { timeoutMs: 120_000 })
    return readFileSync(path, 'latin1')
  }
  return { path, upgrade }
}

test.for([
  ['alone', 'FLANNELLETTE_OPTS="--iface eth1"\n', ['--iface', 'eth1'], {}],
  ['before an empty list', 'FLANNELLETTE_OPTS=--ip-masq\nFLANNELETTE_OPTS=\n', ['--ip-masq'], {}],
  ['as an empty list', 'FLANNELETTE_OPTS=--ip-masq\r\nFLANNELLETTE_OPTS=', ['--ip-masq'], {}],
  [
    'beside a second list',
    `FLANNELETTE_OPTS='--iface-regex "a b$"'\n  FLANNELLETTE_OPTS = --workers=2 \\\n --ip-masq\n`,
    ['--workers=2', '--ip-masq', '--iface-regex', 'a b$'],
    {},
  ],
  [
    'for single flags',
    'FLANNELETTE_IFACE=eth1\nFLANNELLETTE_IFACE=eth2\nFLANNELLETTE_WORKERS=2\nFLANNELETTE_WORKERS=\nFLANNELLETTE_V=1\n',
    [],
    { FLANNELETTE_IFACE: 'eth1', FLANNELETTE_WORKERS: '2', FLANNELETTE_V: '1' },
  ],
] as const)('a host with the double L %s keeps its flags', async ([, options, words, variables]) => {
  const text = await hostWith(options).upgrade()
  expect(text).not.toContain('FLANNELLETTE')
  expect(unitStartOf(text)).toMatchObject({ words, variables })
})

test('the rest of the file stays, with its mode and its link, also in a second upgrade', async () => {
  const rest = '# caf\xe9\nFLANNELETTE_ETCD_PASSWORD="a\nFLANNELLETTE_V=1"\n'
  const { path, upgrade } = hostWith(`${rest}FLANNELLETTE_IFACE='eth1'\n`)
  expect(await upgrade()).toBe(`${rest}FLANNELETTE_IFACE='eth1'\n`)
  expect(await upgrade()).toBe(`${rest}FLANNELETTE_IFACE='eth1'\n`)
  expect(statSync(path).mode & 0o777).toBe(0o600)
  expect(lstatSync(path).isSymbolicLink()).toBe(true)
})

test('a daemon that gets such a variable from elsewhere names it, and does not start', async () => {
  const directory = temporaryDirectory()
  const daemon = flannelette('run', `--store=file:${directory}`, `--state-dir=${directory}`, '--workers=none')
  const { exitCode, stderr } = await attempt(['env', 'FLANNELLETTE_IFACE=eth1', ...daemon], { timeoutMs: 120_000 })
  expect(stderr).toContain('does not read FLANNELLETTE_IFACE')
  expect(stderr).toContain('Use FLANNELETTE_IFACE instead.')
  expect(exitCode).toBe(2)
})
