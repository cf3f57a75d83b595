// An underlay that loses its route, as a VPN may, on a host whose default route leaves by another interface.
// @module-tag daemon
import { mkdirSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { formatLeaseFile } from '../../../src/model/lease/lease-file.ts'
import { ip } from '../../support/host/own-namespace.ts'
import { hostLease } from '../../support/host/peer-lease.ts'
import { readyDaemon, twoHosts } from '../../support/lab/daemon-under-test.ts'

const WAIT = { timeout: 30_000 }

test('packets to a peer never take the default route, also after the daemon has ended', async () => {
  const [host, peer] = twoHosts()
  const ipOnHost = (line: string) => ip('-n', host.namespace, ...line.split(' '))
  const routeToPeer = () => ipOnHost(`route get ${peer.address}`)
  ipOnHost('link add wan up type veth peer name router')
  ipOnHost('link set router up')
  ipOnHost('route add default dev wan')
  mkdirSync(`${host.store}/subnets`)
  writeFileSync(`${host.store}/subnets/10.244.2.0-24`, formatLeaseFile({ ...hostLease(2), expiresAtMs: null }))
  const daemon = await readyDaemon(host, 1)
  expect(routeToPeer()).toContain('dev eth0')

  ipOnHost('route delete 192.0.2.0/24 dev eth0')
  expect(routeToPeer).toThrow('No route to host')
  await expect.poll(() => daemon.status?.conditions?.map(({ code }) => code), WAIT).toContain('underlay-unrouted')
  await daemon.end('SIGTERM')
  expect(routeToPeer).toThrow('No route to host')
})
