// `leave` on a host that was off for so long that another host holds its subnet.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { PrivateHost } from '../../support/host/private-host.ts'
import { OPTIONS_FILE } from '../../support/host/setup-steps.ts'
import { readyDaemon, twoHosts } from '../../support/lab/daemon-under-test.ts'

const RECORD = {
  version: 1,
  role: 'external',
  manager: 'foreground',
  changes: [{ kind: 'node', target: 'flannelette', netfilter: null }],
}

test('leave does not release a lease that another host has taken', { tags: ['root', 'daemon'] }, async () => {
  const [host, other] = twoHosts()
  await (await readyDaemon(host, 0)).end('SIGTERM')
  const leaseFile = `${host.store}/subnets/${readdirSync(`${host.store}/subnets`)[0]}`
  // With this host's MAC the lease would be its own, written from another address.
  const ofOther = readFileSync(leaseFile, 'utf8')
    .replace(host.address, other.address)
    .replace(/(?:[0-9a-f]{2}:){5}[0-9a-f]{2}/, '02:00:00:00:00:02')
  writeFileSync(leaseFile, ofOther)

  const leaving = await PrivateHost.inNamespace(host.namespace)
  const flags = `--store=file:${host.store} --state-dir=${host.stateDirectory} --subnet-file=${host.subnetFile}`
  await leaving.sh(`echo 'FLANNELETTE_OPTS="${flags}"' >${OPTIONS_FILE}
    mkdir /etc/flannelette; echo '${JSON.stringify(RECORD)}' >/etc/flannelette/setup.json`)
  const { exitCode, stderr } = await leaving.command('leave --yes')
  expect(stderr).toContain('removed devices, routes, rules and state')
  expect(stderr).not.toMatch(/released the lease|stays until it expires/)
  expect(exitCode).toBe(0)
  expect(readFileSync(leaseFile, 'utf8')).toBe(ofOther)
})

test('leave deletes the nodes and the owners of names, which belong to the old network', async () => {
  const leaving = await PrivateHost.inNamespace(twoHosts()[0].namespace)
  await leaving.sh(`mkdir /etc/flannelette; echo '${JSON.stringify(RECORD)}' >/etc/flannelette/setup.json
    echo 'FLANNELETTE_OPTS=--store=file:/var/lib/store' >${OPTIONS_FILE}
    mkdir -p /var/lib/flannelette-names/owners; cd /var/lib/flannelette-names; echo [] >nodes.json; echo shop >owners/db`)
  expect(await leaving.command('leave --yes')).toMatchObject({ exitCode: 0 })
  expect(await leaving.sh('ls /var/lib')).not.toContain('flannelette-names')
})

test.each([
  ['docker0', '172.17.0.1/16', '1', 'kept net.ipv4.ip_forward until the next boot: docker0 may need forwarding'],
  ['docker0', 'fd00:17::1/64', '0', 'restored net.ipv4.ip_forward'],
  ['docker-flannel', '10.244.1.129/25', '0', 'restored net.ipv4.ip_forward'],
])('beside the bridge %s with %s, leave ends with ip_forward %s', async (bridge, address, value, sentence) => {
  const leaving = await PrivateHost.inNamespace(twoHosts()[0].namespace)
  const changes = [{ kind: 'setting', target: 'net.ipv4.ip_forward', previous: { 'net/ipv4/ip_forward': '0' } }]
  await leaving.sh(`echo 1 >/proc/sys/net/ipv4/ip_forward
    ip link add ${bridge} type bridge; ip address add ${address} dev ${bridge}
    mkdir /etc/flannelette; echo '${JSON.stringify({ ...RECORD, changes })}' >/etc/flannelette/setup.json`)
  expect(await leaving.command('leave --yes')).toMatchObject({ exitCode: 0, stderr: expect.stringContaining(sentence) })
  expect(await leaving.sh('cat /proc/sys/net/ipv4/ip_forward')).toBe(`${value}\n`)
})
