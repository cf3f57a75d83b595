// A daemon and `cleanup` remove stale entries of flannelette. What other programs made stays, however similar it looks.
// @module-tag daemon
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { keyFileOf } from '../../../src/config/wireguard-options.ts'
import { inNamespace, run } from '../../../src/host/command.ts'
import { execIn, linesOf } from '../../support/host/own-namespace.ts'
import { flannelette, readyDaemon, twoHosts, withEmptyRegistry } from '../../support/lab/daemon-under-test.ts'

const OF_OTHERS = `
ip link add flannel.7 up type bridge
ip tuntap add dev flannel7 mode tun
ip route add 10.7.0.0/24 via 192.0.2.2 proto static
ip route add 10.7.1.0/24 via 192.0.2.2
ip route add blackhole 10.7.2.0/24 proto 143
ip route add 10.7.3.0/24 via 192.0.2.2 table 7
nft add table ip flannel-ipv4-copy
nft add table inet flannel-ipv4
iptables -t nat -N FLANNEL-OTHER
iptables -t nat -A POSTROUTING -j FLANNEL-OTHER
iptables -t nat -A POSTROUTING -s 10.7.0.0/24 -j MASQUERADE
iptables -A FORWARD -s 10.244.0.0/16 -o eth0 -j ACCEPT`

/** Of a daemon with an earlier config. */
const STALE = `
ip link add flannel.9 type bridge
ip link set flannel.9 alias flannelette
ip route add 10.9.0.0/24 via 192.0.2.2 proto 142`

const ENTRIES = `
ip -brief link | cut -d ' ' -f 1
ip -4 route show table all
nft list tables | grep flannel
iptables -t nat -S
iptables -S`

test('a start and cleanup leave the devices, routes, rules and key of other programs', async () => {
  const [host] = twoHosts()
  const entries = () => linesOf(execIn(host.namespace, 'sh', '-ec', ENTRIES))
  const keyFile = keyFileOf(host.subnetFile)
  execIn(host.namespace, 'sh', '-ec', OF_OTHERS)
  const ofOthers = entries()
  execIn(host.namespace, 'sh', '-ec', STALE)

  const daemon = await readyDaemon(host, 0, ['--ip-masq'])
  await expect.poll(() => entries().join('\n')).not.toMatch(/flannel\.9|10\.9\.0\.0/)
  await expect.poll(entries).toContain('-N FLANNEL-POSTRTG')
  expect(entries()).toEqual(expect.arrayContaining(ofOthers))

  await daemon.end('SIGKILL')
  writeFileSync(keyFile, 'of flanneld')
  const cleanup = flannelette('cleanup', '--yes', '--state-dir', host.stateDirectory, '--subnet-file', host.subnetFile)
  await run(inNamespace(host.namespace, withEmptyRegistry(cleanup)), { timeoutMs: 60_000 })
  expect(entries()).toEqual(ofOthers)
  expect(existsSync(host.subnetFile)).toBe(false)
  expect(readFileSync(keyFile, 'utf8')).toBe('of flanneld')
})
