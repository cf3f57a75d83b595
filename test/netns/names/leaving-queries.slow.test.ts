// No query with the suffix reaches the server of the LAN, whatever the name service does. Other queries always do.
// @module-tag root
// @module-tag daemon

import { resolve } from 'node:path'
import { expect, test } from 'vitest'
import { PROBE_ADDRESS, PROBE_SHARED_NAME } from '../../../src/names/stable-range.ts'
import { ip } from '../../support/host/own-namespace.ts'
import { Client, startNamedNetwork } from '../../support/names/bridged-node.ts'
import { NAMES_POLL } from '../../support/names/named-node.ts'

const PROTECT = `sh ${resolve('src/build/package/systemd/flannelette-unit')} protect flannelette-boot.service`
const WILDCARD = '192.0.2.70'

/** Has a wildcard record for all names, and prints each query. */
const LAN_SERVER = `
const respond = (query) => {
  console.log(JSON.stringify(query.toString('latin1')))
  query[2] |= 0x80
  query[7] = 1
  return Buffer.from([...query, 0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, ${WILDCARD.split('.')}])
}
const udp = dgram.createSocket('udp6', (query, { port, address }) => udp.send(respond(query), port, address)).bind(53)
net.createServer((client) => client.on('error', () => {}).on('data', (data) => {
  const response = respond(data.subarray(2))
  client.end(Buffer.from([response.length >> 8, response.length & 255, ...response]))
})).listen(53, () => console.log('listening'))`

/** Prints, for each name, the address, the code of the response, or whether the kernel has refused the query. */
const ASK = `
const [transport, host, ...names] = process.argv.slice(1)
const ask = (name) => new Promise((resolve) => {
  const labels = name.split('.').flatMap((label) => [label.length, ...Buffer.from(label)])
  const query = Buffer.from([0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, ...labels, 0, 0, 1, 0, 1])
  const read = (response) => resolve(response[7] > 0 ? response.subarray(-4).join('.') : 'code ' + (response[3] & 15))
  const refused = (error) => error && resolve('refused')
  setTimeout(resolve, 10000, 'silent')
  if (transport === 'tcp') {
    const framed = Buffer.from([query.length >> 8, query.length & 255, ...query])
    return net.connect(53, host).on('error', refused).on('data', (data) => read(data.subarray(2))).write(framed)
  }
  const socket = dgram.createSocket(host.includes(':') ? 'udp6' : 'udp4', read).on('error', refused)
  socket.connect(53, host, () => socket.send(query, refused))
})
Promise.all(names.map(ask)).then((results) => process.stdout.write(results.join(), () => process.exit()))`

/** Returns a name of 255 bytes or less, in which that many bytes precede the suffix. */
function nameAfter(bytes: number): string {
  const lengths = [0, 1, 2, 3].map((index) => Math.floor((bytes + index) / 4) - 1)
  return `${lengths.map((length) => 'x'.repeat(length)).join('.')}.any.internal`
}

const SEARCHED = 'app.Any.INTERNAL.home.example'
const NOT_OURS = ['many.internal', 'db.company.internal.home.example', 'db.any.internals']

test('a query with the suffix stays on the host while the service runs, is killed, is stopped, and at a boot', async () => {
  const { nodes, router } = await startNamedNetwork(['one'])
  const [one] = nodes
  const container = await one.run({ name: 'client' }, 130)
  for (const address of ['fe80::53/64', '2001:db8::53/64'])
    ip('-n', router, 'address', 'add', address, 'dev', 'lan', 'nodad')
  // An engine may give a container IPv6 although the node has none.
  ip('-n', router, 'route', 'add', 'fd00:1::/64', 'via', '2001:db8::1')
  await one.machine.sh('ip address add fd00:1::1/64 dev docker-flannel nodad')
  ip('-n', container.namespace, 'address', 'add', 'fd00:1::2/64', 'dev', 'eth0', 'nodad')
  ip('-n', container.namespace, 'route', 'add', 'default', 'via', 'fd00:1::1')
  await one.machine.sh('sysctl -qw net.ipv4.icmp_ratelimit=0 net.ipv6.icmp.ratelimit=0')
  const lan = new Client(router).start(LAN_SERVER)
  await expect.poll(() => lan.lines).toContain('listening')
  await expect.poll(() => one.machine.sh('ip address show tentative')).toBe('')

  const diverted = [
    [container, 'udp', '192.0.2.254'],
    [one.host, 'udp', '192.0.2.254'],
    [one.host, 'udp', '2001:db8::53'],
    [one.host, 'udp', 'fe80::53%eth0'],
  ] as const
  const others = [
    [container, 'udp', '2001:db8::53'],
    [container, 'tcp', '192.0.2.254'],
    [one.host, 'tcp', '2001:db8::53'],
  ] as const
  const expectResults = async (paths: typeof diverted | typeof others, ours: Record<string, string>, when: string) => {
    const expected = [...Object.values(ours), ...NOT_OURS.map(() => WILDCARD)].join()
    for (const [client, ...path] of paths) {
      const results = await client.evaluate(ASK, ...path, ...Object.keys(ours), ...NOT_OURS)
      expect.soft(results, `${when}: ${client === container ? 'container' : 'host'} ${path}`).toBe(expected)
    }
  }
  const refused = { [PROBE_SHARED_NAME]: 'refused', [SEARCHED]: 'refused' }
  const expectRefusals = async (when: string): Promise<void> => {
    await expectResults(diverted, refused, when)
    await expectResults(others, refused, when)
  }
  const longNames = [128, 129, 234, 235, 238, 239, 241].map((bytes) => [nameAfter(bytes), 'code 3'])
  const served = { [PROBE_SHARED_NAME]: PROBE_ADDRESS, [SEARCHED]: 'code 3', ...Object.fromEntries(longNames) }

  await one.machine.sh(PROTECT)
  await expectResults(diverted, served, 'running')
  await expectResults(others, refused, 'running')
  expect(await container.evaluate(ASK, 'tcp', one.address, PROBE_SHARED_NAME)).toBe(PROBE_ADDRESS)
  await one.machine.sh(`echo 'nameserver fe80::53%eth0' >/etc/resolv.conf`)
  expect(await container.evaluate(ASK, 'udp', one.address, 'nas.example', SEARCHED)).toBe(`${WILDCARD},code 3`)

  process.kill(one.service.pid, 'SIGKILL')
  await one.service.ended
  await expectRefusals('killed')
  await one.machine.sh('nft flush set inet flannelette-names alive')
  await expectRefusals('long after a kill')

  await one.serve()
  await expect.poll(() => one.machine.sh('ls /var/lib/flannelette-names'), NAMES_POLL).toContain('boot-nft')
  await one.service.interrupt()
  await expectRefusals('stopped')
  await one.machine.sh('nft list table inet flannelette-names >/run/saved.nft; nft delete table inet flannelette-names')
  await one.machine.sh(PROTECT)
  await expectRefusals('at a boot')
  expect(await one.machine.sh('nft list table inet flannelette-names')).toBe(
    await one.machine.sh(`unshare --net sh -ec 'nft -f /run/saved.nft; nft list ruleset'`),
  )
  expect(lan.lines.filter((query) => /u0003any\\binternal/i.test(query))).toEqual([])

  await one.daemon.interrupt()
  expect(await one.machine.command('cleanup --yes')).toMatchObject({ exitCode: 0 })
  await one.machine.sh(PROTECT)
  expect(await one.host.evaluate(ASK, 'udp', '192.0.2.254', SEARCHED), 'after a cleanup').toBe(WILDCARD)
  await expect.poll(() => lan.lines.filter((query) => /u0003any\\binternal/i.test(query))).toHaveLength(1)
})
