// The programs that a start runs. Each costs a small host more time for the fork of the daemon than for its own work.
// @module-tag daemon
// @module-tag socket-buffers
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { daemonArguments, RunningDaemon, twoHosts } from '../../support/lab/daemon-under-test.ts'

const IPTABLES = ['iptables', 'ip6tables'].flatMap((name) => [name, `${name}-nft`, `${name}-legacy`])
const PROGRAMS = [
  'ip',
  'nft',
  'cat',
  'setpriv',
  ...IPTABLES.flatMap((name) => [name, `${name}-restore`, `${name}-save`]),
]

/** A start runs 44 until it is ready. A slow one also runs the checks that follow, and those that the monitor causes. */
const MAX_PROGRAMS = 62

/** Returns a directory with the only programs of a daemon. Each adds its command line to the file `calls` there. */
function recordingPrograms(): string {
  const directory = temporaryDirectory()
  for (const name of PROGRAMS) {
    const paths = process.env.PATH!.split(':').map((folder) => `${folder}/${name}`)
    const script = `#!/bin/sh\necho "${name} $*" >> ${directory}/calls\nexec ${paths.find(existsSync)} "$@"\n`
    writeFileSync(`${directory}/${name}`, script, { mode: 0o755 })
  }
  return directory
}

test(`a first start with masquerading runs at most ${MAX_PROGRAMS} programs`, async () => {
  const [host] = twoHosts()
  const directory = recordingPrograms()
  const command = daemonArguments(host, ['--ip-masq', '--iptables-resync', '86400'])
  const daemon = new RunningDaemon(host, ['env', `PATH=${directory}`, ...command])
  await daemon.ready(0)
  const calls = readFileSync(`${directory}/calls`, 'utf8').trimEnd().split('\n')
  expect(daemon.warnings).toEqual([])
  expect(calls).toContain('iptables-restore --noflush --wait=5')
  expect(calls.length, calls.join('\n')).toBeLessThanOrEqual(MAX_PROGRAMS)
  // The search for rules of earlier starts lists each table of nf_tables once, and the legacy variant has no table.
  // The access rules have a search of their own, which may follow at once.
  const listings = calls.filter((call) => /^(cat|ip6?tables-(nft|legacy)) /.test(call))
  expect(listings.filter((call) => !/tables-nft .* mangle /.test(call)).toSorted()).toEqual([
    'ip6tables-nft -w 5 -t filter -S',
    'ip6tables-nft -w 5 -t nat -S',
    'iptables-nft -w 5 -t filter -S',
    'iptables-nft -w 5 -t nat -S',
  ])
})
