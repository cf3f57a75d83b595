// A name below any.internal keeps its address, and that address leads only to the container that has the name.
// @module-tag root
// @module-tag daemon
import { expect, test } from 'vitest'
import { isStableAddress } from '../../../src/names/stable-range.ts'
import { ip } from '../../support/host/own-namespace.ts'
import { Client, startNamedNetwork } from '../../support/names/bridged-node.ts'
import { replicaOf } from '../../support/names/inspected.ts'
import { NAMES_POLL, storeWith } from '../../support/names/named-node.ts'

const DB = 'db.shop.any.internal'

/** One socket, and so one flow, that prints who responds. */
const SEND_DATAGRAMS = `
const socket = dgram.createSocket('udp4', (name) => console.log(String(name))).on('error', () => {})
socket.connect(80, process.argv[1], () => setInterval(() => socket.send('?', () => {}), 50))`

const FILL_POOLS = `
const ask = () => require('node:stream/consumers').text(net.connect(80, process.argv[1]))
async function count() {
  let uneven = 0
  for (let pool = 0; pool < 40; pool++) if (new Set(await Promise.all(Array.from({ length: 10 }, ask))).size === 1) uneven++
  return uneven
}
count().then(console.log)`

test('a client follows its server through a restart and a move, by TCP and UDP', async () => {
  const { nodes, router, store } = await startNamedNetwork(['one', 'two'])
  const [one, two] = nodes
  const client = await one.run({ name: 'client' }, 130)
  let db = await two.run(replicaOf('shop', 'db'), 130)
  await expect.poll(() => client.resolve(DB), NAMES_POLL).toSatisfy(isStableAddress)
  const address = await client.resolve(DB.toUpperCase())
  const reached = (from: Client = client) => expect.poll(() => from.connect(address), NAMES_POLL)
  await reached().toBe(`shop-db-1@two ${client.address}`)
  const datagrams = client.start(SEND_DATAGRAMS, address)
  await expect.poll(() => datagrams.lines.at(-1), NAMES_POLL).toBe('shop-db-1@two')
  expect(await one.host.resolve(DB), "the host's own programs").toBe(address)
  await reached(one.host).toBe(`shop-db-1@two ${one.address}`)

  ip('-n', router, 'route', 'add', address, 'via', '192.0.2.1')
  expect(await new Client(router).connect(address, 500), 'a machine of the LAN').toBe('ETIMEDOUT')

  await db.stop()
  await reached().toBe('ECONNREFUSED')
  expect(await client.resolve(DB), 'the name of a stopped container').toBe(address)
  await two.run({ name: 'decoy' }, 130)
  const replacement = await two.run(replicaOf('shop', 'db', 2), 131)
  await db.remove()
  await reached().toBe(`shop-db-2@two ${client.address}`)
  await expect.poll(() => datagrams.lines.at(-1), NAMES_POLL).toBe('shop-db-2@two')

  await replacement.remove()
  db = await one.run(replicaOf('shop', 'db'), 131)
  await reached().toBe(`shop-db-1@one ${client.address}`)
  await expect.poll(() => datagrams.lines.at(-1), NAMES_POLL).toBe('shop-db-1@one')
  expect(datagrams.lines).not.toContain('decoy@two')

  await one.run(replicaOf('shop', 'db', 2), 132)
  const replicas = new Set<string>()
  await expect.poll(async () => replicas.add(await client.connect(address)).size, NAMES_POLL).toBe(2)
  expect([...replicas].sort()).toEqual([1, 2].map((number) => `shop-db-${number}@one ${client.address}`))

  const pools = await client.evaluate(FILL_POOLS, address)
  expect(Number(pools), 'of 40 pools of ten connections, those that reach only one replica').toBeLessThan(5)

  // An operator who saves the ruleset must be able to load it at the next boot.
  await one.machine.sh(
    'for family in inet bridge; do nft list table $family flannelette-names; done >/run/saved.nft; unshare --net nft -f /run/saved.nft',
  )
  await one.machine.sh('nft flush ruleset')
  await reached().toMatch(/^shop-db-.@one /)

  await one.daemon.interrupt()
  await one.machine.sh('ip link del flannel.1 || true')
  await one.service.interrupt()
  await one.serve()
  expect(await client.resolve(DB), 'as after a boot at which the daemon has failed').toBe(address)
  await reached().toMatch(/^shop-db-.@one /)
  await one.startDaemon(store)
  await two.run({ name: 'web' }, 140)
  await expect
    .poll(async () => client.connect(await client.resolve('web.any.internal')), NAMES_POLL)
    .toContain('web@two')
  await expect.poll(() => one.machine.sh('ip address show lo'), NAMES_POLL).not.toContain(one.address)
})

test("no connection reaches the next holder of an address, while the client's service is frozen", async () => {
  const [one, two] = (await startNamedNetwork(['one', 'two'])).nodes
  const client = await one.run({ name: 'client' }, 130)
  const db = await two.run(replicaOf('shop', 'db'), 130)
  await expect.poll(() => client.resolve(DB), NAMES_POLL).toSatisfy(isStableAddress)
  const address = await client.resolve(DB)
  await expect.poll(() => client.connect(address), NAMES_POLL).toContain('shop-db-1@two')

  process.kill(one.service.pid, 'SIGSTOP')
  try {
    await db.stop()
    await expect
      .poll(() => two.machine.sh('nft list set inet flannelette-names holds'), NAMES_POLL)
      .toContain(db.address)
    const decoy = await two.run({ name: 'decoy' }, 130)
    // The hold ends by itself, and by then the kernel of the client's host has given up the stale translation.
    const attempts = async () => {
      expect(await client.connect(address, 300)).not.toContain('decoy')
      return client.connect(decoy.address, 300)
    }
    for (let round = 0; !(await attempts()).includes('decoy'); round++) expect(round).toBeLessThan(200)
    expect(await client.connect(address, 1500)).toBe('ETIMEDOUT')
  } finally {
    process.kill(one.service.pid, 'SIGCONT')
  }
  await expect.poll(() => client.connect(address), NAMES_POLL).toBe('ECONNREFUSED')
})

test("no connection reaches the next holder of an address, while the owner's service is killed or the client's nft fails", async () => {
  const [one, two] = (await startNamedNetwork(['one', 'two'])).nodes
  const [client, neighbour] = await Promise.all([one.run({ name: 'client' }, 130), two.run({ name: 'neighbour' }, 131)])
  let db = await two.run({ name: 'db' }, 130)
  await expect.poll(() => neighbour.resolve('db.any.internal'), NAMES_POLL).toSatisfy(isStableAddress)
  // No client on the first host has looked the name up.
  const address = await neighbour.resolve('db.any.internal')
  await expect.poll(() => client.connect(address), NAMES_POLL).toContain('db@two')
  const expectNoDecoy = async (clients: Client[]) => {
    const decoy = await two.run({ name: 'decoy' }, 130)
    const isDecoyReachable = async () => {
      for (const each of clients) expect(await each.connect(address, 300)).not.toContain('decoy')
      return (await client.connect(decoy.address, 300)).includes('decoy')
    }
    for (let round = 0; !(await isDecoyReachable()); round++) expect(round).toBeLessThan(200)
    expect(await client.connect(address, 1500)).not.toContain('decoy')
    await decoy.remove()
  }

  process.kill(two.service.pid, 'SIGKILL')
  await db.remove()
  await expectNoDecoy([client, neighbour])

  await two.serve()
  db = await two.run({ name: 'db' }, 130)
  await expect.poll(() => client.connect(address), NAMES_POLL).toContain('db@two')
  await one.machine.sh('mount --bind /bin/false "$(command -v nft)"')
  await db.remove()
  await expectNoDecoy([client])
  await one.machine.sh('umount "$(command -v nft)"')
  await two.run({ name: 'db' }, 132)
  await expect.poll(() => client.connect(address), NAMES_POLL).toContain('db@two')
})

test.for([
  ['without a tunnel', 4, () => storeWith({ Type: 'host-gw' })],
  [
    'with only IPv6',
    6,
    () => storeWith({ Type: 'vxlan' }, { EnableIPv4: false, EnableIPv6: true, IPv6Network: 'fd00:10:244::/56' }),
  ],
] as const)('names work %s, and a stop leaves port 53 to the host', async ([, family, store]) => {
  const [one, two] = (await startNamedNetwork(['one', 'two'], store())).nodes
  const client = await one.run({ name: 'client' }, 130)
  const web = await two.run({ name: 'web' }, 130)
  const resolve = () => client.resolve('web.any.internal', family === 4 ? undefined : '2001:db8:53::1', family)
  await expect.poll(resolve, NAMES_POLL).toSatisfy(isStableAddress)
  const address = await resolve()
  await expect.poll(() => client.connect(address), NAMES_POLL).toBe(`web@two ${client.address}`)
  expect(await client.resolve('web.two.internal', one.address, family)).toBe(web.address)

  expect(await two.service.interrupt()).toMatchObject({ exitCode: 0 })
  await expect.poll(() => client.connect(address), NAMES_POLL).toMatch(/^ECONNREFUSED|^E\w+UNREACH/)
  const ofStopped = await two.machine.sh('nft list table inet flannelette-names; ip address show lo')
  expect(ofStopped).not.toMatch(/nat|453|244\./)

  process.kill(one.service.pid, 'SIGKILL')
  await Promise.all([one.service.ended, one.daemon.interrupt()])
  expect(await one.machine.command('cleanup --yes')).toMatchObject({ exitCode: 0 })
  const left = await one.machine.sh(
    'nft list tables; ip address show lo; ip -4 route show dev lo; ip -6 route show dev lo',
  )
  expect(left, 'after a kill and a cleanup').not.toMatch(/flannelette-names|244|fd44/)
})
