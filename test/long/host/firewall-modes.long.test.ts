// A node that changes from iptables to nftables and back, or to another network, by a restart of its daemon.
import { readFileSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { labFiles } from '../../../src/learn/lab/lab-state.ts'
import { filterListing, IPV4, IPV6, natListing, nftListing } from '../../support/host/firewall-listings.ts'
import { execIn } from '../../support/host/own-namespace.ts'
import { readyDaemon, twoHosts, writeConfig } from '../../support/lab/daemon-under-test.ts'
import { killDaemon, labUnderTest, linesOn, outputOn } from '../../support/lab/lab-under-test.ts'

const lab = labUnderTest({ name: 'fwmode', hosts: 2, pods: 1, ipv6: true, daemonArguments: ['--ip-masq'] })
const onHost = (...argv: string[]) => outputOn(lab(), 'host1', ...argv)
const list = (program: string, table: string) => linesOn(lab(), 'host1', program, '-t', table, '-S')
const nat = natListing(IPV4)

test('a start in nftables mode replaces the iptables rules, and a start in iptables mode deletes the tables', async () => {
  const path = `${labFiles('fwmode').store}/config`
  const config = readFileSync(path, 'utf8')
  await killDaemon(lab(), 'host1')
  writeFileSync(path, config.replace('{', '{"EnableNFTables":true,'))
  await lab().restart('host1')
  expect(await list('iptables', 'nat')).toEqual(nat.slice(0, 4))
  expect(await list('ip6tables', 'filter')).toEqual(filterListing(IPV6).slice(0, 3))
  expect(await onHost('nft', 'list', 'table', 'ip', 'flannel-ipv4')).toBe(nftListing('ip', 'flannel-ipv4', IPV4))
  await killDaemon(lab(), 'host1')
  writeFileSync(path, config)
  await lab().restart('host1')
  expect(await list('iptables', 'nat')).toEqual(nat)
  expect(await onHost('nft', 'list', 'tables')).not.toMatch(/flannel-ipv[46]$/m)
})

test('a start with another network and VNI leaves nothing of the previous one', async () => {
  const [host] = twoHosts()
  const flags = ['--ip-masq', '--ip-blackhole-route']
  const previous = await readyDaemon(host, 0, flags)
  await previous.end('SIGTERM')
  const shown = () =>
    ['iptables -t nat -S', 'iptables -S', 'ip route show', 'ip -br address show']
      .map((command) => execIn(host.namespace, ...command.split(' ')))
      .join('')
  expect(shown()).toMatch(/10\.244\.[\s\S]*flannel\.1 /)
  writeConfig(host.store, { Network: '10.99.0.0/16', Backend: { Type: 'vxlan', VNI: 2 } })
  await readyDaemon(host, 0, flags)
  expect(shown()).toMatch(/10\.99\.[\s\S]*flannel\.2 /)
  expect(shown()).not.toMatch(/10\.244\.|flannel\.1 /)
})
