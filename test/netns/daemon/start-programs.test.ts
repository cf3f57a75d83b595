// The programs that a start runs. Each costs a small host more time for the fork of the daemon than for its own work.
// @module-tag daemon
// @module-tag socket-buffers
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { execIn } from '../../support/host/own-namespace.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { daemonArguments, type Host, RunningDaemon, twoHosts } from '../../support/lab/daemon-under-test.ts'

const IPTABLES = ['iptables', 'ip6tables'].flatMap((name) => [name, `${name}-nft`, `${name}-legacy`])
const PROGRAMS = [
  'ip',
  'nft',
  'cat',
  'setpriv',
  ...IPTABLES.flatMap((name) => [name, `${name}-restore`, `${name}-save`]),
]

const MAX_PROGRAMS = 30

/** Returns a directory with the only programs of a daemon. Each adds its command line to the file `calls` there, until the node is ready. */
function recordingPrograms({ subnetFile }: Host): string {
  const directory = temporaryDirectory()
  for (const name of PROGRAMS) {
    const paths = process.env.PATH!.split(':').map((folder) => `${folder}/${name}`)
    const script = `#!/bin/sh\n[ -e ${subnetFile} ] || echo "${name} $*" >> ${directory}/calls\nexec ${paths.find(existsSync)} "$@"\n`
    writeFileSync(`${directory}/${name}`, script, { mode: 0o755 })
  }
  return directory
}

test(`a first start with masquerading, beside the tables of Docker, runs at most ${MAX_PROGRAMS} programs`, async () => {
  const [host] = twoHosts()
  for (const program of ['iptables', 'ip6tables']) {
    for (const table of ['nat', 'filter']) execIn(host.namespace, program, '-t', table, '-N', 'DOCKER')
  }
  // Each change of the host makes the start read it again, and a new link gets its IPv6 address late.
  await expect
    .poll(() => execIn(host.namespace, 'ip', 'address', 'show', 'dev', 'eth0'))
    .not.toMatch(/tentative|state (?!UP)/)
  const directory = recordingPrograms(host)
  const command = daemonArguments(host, ['--ip-masq', '--iptables-resync', '86400'])
  const daemon = new RunningDaemon(host, ['env', `PATH=${directory}`, ...command])
  await daemon.ready(0)
  const calls = readFileSync(`${directory}/calls`, 'utf8').trimEnd().split('\n')
  expect(daemon.warnings).toEqual([])
  expect(calls).toContain('iptables-restore --noflush --wait=5')
  expect(calls.length, calls.join('\n')).toBeLessThanOrEqual(MAX_PROGRAMS)
  // Each table is listed once, and once more after the daemon has written to it.
  expect(calls.filter((call) => / -S|^cat /.test(call)).toSorted()).toEqual([
    'ip6tables-nft -w 5 -t filter -S',
    'ip6tables-nft -w 5 -t nat -S',
    ...Array(2).fill('iptables -w 5 -t filter -S'),
    ...Array(2).fill('iptables -w 5 -t nat -S'),
  ])
})
