// A node with IPv4 alone on a host whose ip6tables fails, as on a kernel without its modules.
import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { execIn } from '../../support/host/own-namespace.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import {
  CONFIG,
  daemonArguments,
  flannelette,
  RunningDaemon,
  readyDaemon,
  twoHosts,
  writeConfig,
} from '../../support/lab/daemon-under-test.ts'

test('a start does not warn, and both start and cleanup remove stale IPv4 rules', async () => {
  const [host] = twoHosts()
  const { namespace } = host
  const directory = temporaryDirectory()
  for (const name of ['ip6tables', 'ip6tables-nft', 'ip6tables-legacy']) {
    writeFileSync(`${directory}/${name}`, '#!/bin/sh\necho "cannot initialize table" >&2\nexit 3\n', { mode: 0o755 })
  }
  const broken = ['env', `PATH=${directory}:${process.env.PATH}`]
  await (await readyDaemon(host, 0)).end('SIGTERM')
  expect(execIn(namespace, 'iptables-save')).toContain('FLANNEL-FWD')

  writeConfig(host.store, { ...CONFIG, EnableNFTables: true })
  const daemon = new RunningDaemon(host, [...broken, ...daemonArguments(host)])
  await daemon.ready(0)
  expect(daemon.warnings).toEqual([])
  expect(execIn(namespace, 'iptables-save')).not.toContain('FLANNEL')
  await daemon.end('SIGTERM')

  const cleanup = flannelette('cleanup', '--yes', '--state-dir', host.stateDirectory, '--subnet-file', host.subnetFile)
  const { exitCode, stderr } = await attempt([...broken, ...cleanup], { namespace })
  expect([exitCode, stderr]).toEqual([0, expect.stringContaining('rules of ip6tables-nft, if any, stay')])
  expect(execIn(namespace, 'nft', 'list', 'tables')).not.toContain('flannel')
})
