// A daemon that is started like flanneld: flags with one dash, FLANNELD_ variables, flannel's log format.
// @module-tag daemon
import { expect, test } from 'vitest'
import { flannelette, RunningDaemon, twoHosts } from '../../support/lab/daemon-under-test.ts'

test('a systemd unit of flanneld needs another binary and a store, and no other change', async () => {
  const [host] = twoHosts()
  const environment = ['FLANNELD_IFACE_REGEX=^192\\.0\\.2\\.', 'FLANNELD_IFACE=', 'FLANNELETTE_SOURCE_PORTS=4']
  const flags = ['-iface=eth7', `-subnet-file=${host.subnetFile}`, '-iptables-forward-rules=false', '-v=4']
  const health = ['--healthz-port', '0']
  const own = ['-store', `file:${host.store}`, '-state-dir', host.stateDirectory, '-log-format=klog']
  const command = flannelette('run', ...flags, ...health, ...own)
  const daemon = new RunningDaemon(host, ['env', ...environment, ...command])
  await daemon.ready(0)
  expect(daemon.status).toMatchObject({ entropy: '4 source ports', node: { underlayAddress: host.address } })
  const lines = daemon.output.trimEnd().split('\n')
  expect(lines.filter((line) => !/^[IWE]\d{4} \d\d:\d\d:\d\d\.\d{6} +\d+ [a-z-]+:1\] /.test(line))).toEqual([])
  expect(daemon.output).toMatch(/^W.* underlay-passed-over:1\] there is no interface eth7 \(--iface eth7\)/m)
  expect(daemon.output).toMatch(/^I.* underlay-chosen:1\] .* how="--iface-regex \^192/m)
  expect((await daemon.end('SIGTERM')).exitCode).toBe(0)
})
