// The rules in a container and on its bridge: it listens on its name, sees its neighbours, and waits until it has its rules.
// @module-tag root
// @module-tag daemon
import { existsSync } from 'node:fs'
import { expect, test } from 'vitest'
import { isStableAddress } from '../../../src/names/stable-range.ts'
import { ip } from '../../support/host/own-namespace.ts'
import { ABSENT_SERVER, startNamedNetwork } from '../../support/names/bridged-node.ts'
import { replicaOf } from '../../support/names/inspected.ts'
import { NAMES_POLL, storeWith } from '../../support/names/named-node.ts'

const DB = 'db.shop.any.internal'
const NETWORKS = {
  4: { Network: '10.244.0.0/16' },
  6: { EnableIPv4: false, EnableIPv6: true, IPv6Network: 'fd00:244::/56' },
}

/** Binds port 81 of TCP and UDP to an address, and responds with the client's. */
const LISTEN = `
const host = process.argv[1]
const udp = dgram.createSocket(net.isIPv6(host) ? 'udp6' : 'udp4', (_, { port, address }) => udp.send(address, port, address))
udp.bind(81, host, () => net.createServer((client) => client.end(client.remoteAddress)).listen(81, host, () => console.log('bound')))`

const ASK = `
const host = process.argv[1]
const udp = dgram.createSocket(net.isIPv6(host) ? 'udp6' : 'udp4', (seen) => {
  udp.close()
  net.connect(81, host).on('data', (again) => console.log(seen + ' ' + again))
})
udp.connect(81, host, () => udp.send('?'))
setTimeout(() => process.exit(), 5000).unref()`

/** Asks for one name, and then twice for another. Prints the name that has all its responses first. */
const RACE = `
const [server, first, second] = process.argv.slice(1)
const resolver = new dns.promises.Resolver()
resolver.setServers([server])
const ask = (name) => resolver.resolve4(name).then(() => name)
Promise.race([ask(first), ask(second).then(ask)]).then((name) => process.stdout.write(name, () => process.exit()))`

const HAS_GUARD = `console.log(child_process.execSync('nft list tables').includes('bare-names'))`

test.for([4, 6] as const)('a server listens on its name, and sees its clients, with IPv%i', async (family, context) => {
  if (!existsSync('/proc/sys/net/bridge')) context.skip('the module br_netfilter is not loaded')
  const [one] = (await startNamedNetwork(['one'], storeWith({ Type: 'vxlan' }, NETWORKS[family]))).nodes
  const client = await one.run({ name: 'client' }, 130)
  const db = await one.run(replicaOf('shop', 'db'), 131)
  await expect.poll(() => db.resolve(DB, one.address, family), NAMES_POLL).toSatisfy(isStableAddress)
  const address = await db.resolve(DB, one.address, family)
  const server = db.start(LISTEN, address)
  await expect.poll(() => server.lines, NAMES_POLL).toEqual(['bound'])
  const seenOf = (from: typeof client) => expect.poll(() => from.evaluate(ASK, address), NAMES_POLL)
  await seenOf(client).toBe(`${client.address} ${client.address}`)
  await seenOf(db).toBe(`${one.address} ${one.address}`)
  expect(await client.connect(address), 'a server on all addresses').toBe(`shop-db-1@one ${client.address}`)

  await one.service.interrupt()
  await one.machine.sh('sysctl -qw net.bridge.bridge-nf-call-iptables=0 net.bridge.bridge-nf-call-ip6tables=0')
  await one.serve()
  await seenOf(client).toBe(`${one.address} ${one.address}`)
  ip('-n', db.namespace, `-${family}`, 'rule', 'add', 'lookup', '100')
  expect(ip('-n', db.namespace, `-${family}`, 'rule'), 'the rule of a VPN').toMatch(/^0:.* local\s+32765:.* 100\s/)
})

test('a bare name stays in its project, even if the client was faster than the service', async () => {
  const [one] = (await startNamedNetwork(['one'])).nodes
  const blog = await one.run(replicaOf('blog', 'db'), 130)
  const wiki = await one.run(replicaOf('wiki', 'db'), 131)
  const calm = await one.run(replicaOf('wiki', 'calm'), 132)
  await expect.poll(() => calm.connect(blog.address), NAMES_POLL).toContain('blog-db-1@')
  expect(await calm.resolve('DB')).toBe(wiki.address)

  process.kill(one.service.pid, 'SIGSTOP')
  const hasty = await one.run({ ...replicaOf('wiki', 'hasty'), command: 'serve --store redis://db:6379' }, 133)
  const silent = await one.run(replicaOf('wiki', 'silent'), 134)
  for (const client of [hasty, silent]) {
    await client.evaluate(`dgram.createSocket('udp4').unref().send('?', 53, '${ABSENT_SERVER}')`)
  }
  const early = hasty.connect(blog.address, 60_000)
  expect(await silent.connect(blog.address, 500)).toBe('ETIMEDOUT')
  process.kill(one.service.pid, 'SIGCONT')
  expect(await early).toContain('wiki-db-1@')
  await expect.poll(() => silent.connect(blog.address), NAMES_POLL).toBe('ECONNREFUSED')
  expect(await silent.resolve('db.dns.podman')).toBe(wiki.address)
  const byName = async () => silent.connect(await silent.resolve('blog-db-1'))
  await expect.poll(byName, NAMES_POLL).toContain('blog-db-1@')
  await one.machine.sh('nft list ruleset >/run/saved.nft; unshare --net nft -f /run/saved.nft')

  await one.service.interrupt()
  expect(await one.machine.sh('nft list tables bridge')).not.toContain('newcomers')
  await one.serve()
  await wiki.stop()
  await expect.poll(() => calm.resolve('db'), NAMES_POLL).toBe('ENOTFOUND')
  expect(await calm.connect(blog.address), 'by address, after a restart of the service').toContain('blog-db-1@')

  one.engine.change(calm.standIn, { networkMode: 'bridge' }, 'disconnect')
  await expect.poll(() => calm.evaluate(HAS_GUARD), NAMES_POLL).toBe('false')
})

test('only the lookups of a starting container wait for its rules', async () => {
  const [one] = (await startNamedNetwork(['one'])).nodes
  const [old, db] = [await one.run(replicaOf('shop', 'old'), 130), await one.run(replicaOf('shop', 'db'), 131)]
  await expect.poll(() => one.host.resolve(DB, one.address), NAMES_POLL).toSatisfy(isStableAddress)
  await Promise.all([old.stop(), db.stop()])
  await expect.poll(async () => (await one.machine.command('names list')).stdout, NAMES_POLL).not.toContain('running')

  await one.machine.sh('ip link add starting master docker-flannel type veth')
  one.engine.announce(db.standIn, 'init')
  expect(await one.host.evaluate(RACE, one.address, DB, 'old.shop.any.internal')).toBe('old.shop.any.internal')
})

test('cleanup removes all rules of a killed service, although the list of nodes is damaged', async () => {
  const [one] = (await startNamedNetwork(['one'])).nodes
  await one.run(replicaOf('blog', 'db'), 130)
  const wiki = await one.run(replicaOf('wiki', 'db'), 131)
  await expect.poll(() => wiki.evaluate(HAS_GUARD), NAMES_POLL).toBe('true')
  await expect.poll(() => one.machine.sh('nft list tables bridge | wc -l'), NAMES_POLL).toBe('2\n')
  process.kill(one.service.pid, 'SIGKILL')
  await one.daemon.interrupt()
  await one.machine.sh(`echo '[{' >/var/lib/flannelette-names/nodes.json`)
  expect(await one.machine.command('cleanup --yes')).toMatchObject({ exitCode: 0 })
  expect(await one.machine.sh('nft list tables; ip route')).not.toMatch(/names|newcomers|244\.0\.0\.0/)
  expect(await wiki.evaluate(HAS_GUARD)).toBe('false')
})

test("the other project's server is in doubt if it had its address before the engine listed it as running", async () => {
  const [one] = (await startNamedNetwork(['one'])).nodes
  const wiki = await one.run(replicaOf('wiki', 'db'), 130)
  const app = await one.run({ ...replicaOf('wiki', 'app'), command: 'serve db' }, 131)
  await expect.poll(() => app.connect(wiki.address), NAMES_POLL).toContain('wiki-db-1@')
  await app.resolve(DB)

  process.kill(one.service.pid, 'SIGSTOP')
  const blog = await one.run(replicaOf('blog', 'db'), 132)
  await one.engine.stop(blog.standIn)
  process.kill(one.service.pid, 'SIGCONT')
  await expect.poll(() => app.evaluate(HAS_GUARD), NAMES_POLL).toBe('true')
  const early = app.connect(blog.address, 60_000)
  one.engine.start(blog.standIn, {}, blog.namespace)
  expect(await early).toContain('wiki-db-1@')
})
