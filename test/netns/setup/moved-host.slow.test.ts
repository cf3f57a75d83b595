// A joined host whose address changes while it is off, and the copy of its disk, against the etcd of `init`.
import { expect, test } from 'vitest'
import type { DaemonStatus } from '../../../src/model/status/daemon-status.ts'
import { ip, ownNamespace } from '../../support/host/own-namespace.ts'
import { PrivateHost } from '../../support/host/private-host.ts'
import { joinLineIn } from '../../support/host/setup-steps.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const WAIT = { interval: 1000 }

/** Returns the function that connects a host to one switch, at 192.0.2.OCTET. */
function makeSwitch(): (octet: number) => Promise<PrivateHost> {
  const lan = ownNamespace()
  ip('-n', lan, ...'link add lan up type bridge'.split(' '))
  return async (octet) => {
    const namespace = ownNamespace()
    ip('-n', lan, ...`link add port${octet} master lan up type veth peer name eth0 netns ${namespace}`.split(' '))
    const host = await PrivateHost.inNamespace(namespace)
    await host.sh(`ip link set lo up; ip link set eth0 up; ip address add 192.0.2.${octet}/24 dev eth0`)
    await expect.poll(() => host.sh('ip link show eth0'), WAIT).toContain('state UP')
    return host
  }
}

/** The interface also gets another MAC, as on a board that has none of its own. */
function readdress(host: PrivateHost, octet: number): Promise<string> {
  return host.sh(`ip -4 address flush dev eth0; ip link set eth0 address 02:00:00:00:01:${octet}
ip address add 192.0.2.${octet}/24 dev eth0`)
}

async function readStatus(host: PrivateHost): Promise<DaemonStatus> {
  return JSON.parse(await host.sh('cat /var/lib/flannelette/status.json'))
}

test('a host keeps its lease at another address, and neither the start nor leave of a copy takes it', async () => {
  const connect = makeSwitch()
  const first = await connect(1)
  const host = await connect(2)
  const copy = await connect(3)
  const readKeys = () => first.sh('. /var/lib/flannelette-etcd/etcdctl.env; etcdctl get --prefix /coreos.com/network/')
  const init = await first.startNode('init')
  const line = joinLineIn(init.output.stdout)
  const joined = await host.startNode(line)
  const { subnet, vtepMac } = (await readStatus(host)).lease!
  await joined.interrupt()

  await readdress(host, 20)
  const moved = await host.startNode('join')
  const kept = { subnet, vtepMac, publicIp: '192.0.2.20' }
  expect((await readStatus(host)).lease).toMatchObject(kept)
  await expect.poll(async () => (await readStatus(first)).peers, WAIT).toMatchObject([kept])
  await first.sh(`ping -c 1 -w 30 ${subnet.split('/')[0]}`)
  expect(await readKeys()).not.toMatch(/192\.0\.2\.2\b/)

  const disk = `${temporaryDirectory()}/disk.tar`
  const files = 'etc/flannelette etc/default/flannelette var/lib/flannelette/lease.json var/lib/flannelette/mac'
  await host.sh(`tar -C / -cf ${disk} ${files}`)
  await copy.sh(`tar -C / -xf ${disk}`)
  const left = await copy.command('leave --yes')
  expect(left.stderr).toContain('the holder at 192.0.2.20 is running')
  expect(left.exitCode).toBe(0)

  await copy.sh(`tar -C / -xf ${disk}`)
  expect((await copy.command('join')).stderr).toMatch(/If this host is a copy.*flannelette token/)
  const clone = await copy.startNode(line)
  const { lease } = await readStatus(copy)
  expect(lease!.subnet).not.toBe(subnet)
  expect(lease!.vtepMac).not.toBe(vtepMac)
  await copy.sh(`ping -c 1 -w 30 ${subnet.split('/')[0]}`)
  expect(await readStatus(host)).toMatchObject({ lease: kept })
  await clone.interrupt()

  await moved.interrupt()
  await readdress(host, 21)
  expect((await host.command('leave --yes')).exitCode).toBe(0)
  const key = subnet.replace('/', '-')
  const departure = `/names/${key}\n{"Version":1,"Departed":true}`
  expect(await readKeys()).toContain(departure)
  expect((await readKeys()).replace(departure, '')).not.toContain(key)
})
