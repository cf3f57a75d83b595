// `why` and the trace follow a name to its container, and say why it leads to none.
// @module-tag root
// @module-tag daemon
import { expect, test } from 'vitest'
import { isStableAddress } from '../../../src/names/stable-range.ts'
import { startNamedNetwork } from '../../support/names/bridged-node.ts'
import { replicaOf } from '../../support/names/inspected.ts'
import { NAMES_POLL, storeWith } from '../../support/names/named-node.ts'

const DB = 'db.shop.any.internal'
const OLD = 'old.any.internal'

test('why and the trace follow names, on a network without a tunnel', async () => {
  const [one, two] = (await startNamedNetwork(['one', 'two'], storeWith({ Type: 'host-gw' }))).nodes
  const [client, web] = await Promise.all([one.run({ name: 'client' }, 130), one.run({ name: 'web' }, 131)])
  const db = await two.run(replicaOf('shop', 'db'), 130)
  await two.engine.stop(two.engine.run({ name: 'old' }))
  await expect.poll(() => client.resolve(OLD), NAMES_POLL).toSatisfy(isStableAddress)
  const why = async (to: string, flags = '--tcp 80', from = client.address) =>
    JSON.parse((await one.machine.command(`why ${from} ${to} ${flags} --json`)).stdout)
  const arrivingAs = (source: string, destination: string) => ({
    obstacle: null,
    legs: [{}, { packet: { source: destination, destination: source } }],
  })
  const stoppedBy = (phrase: string) => ({ verdict: 'no', obstacle: { text: expect.stringContaining(phrase) } })

  expect(await why(DB)).toMatchObject(arrivingAs(client.address, db.address))
  // The source that a neighbour sees depends on br_netfilter, so the kernel is the referee.
  await expect.poll(() => client.resolve('web.any.internal'), NAMES_POLL).toSatisfy(isStableAddress)
  const reply = await client.connect(await client.resolve('web.any.internal'), 60_000)
  expect(await why('web.any.internal', '--tcp 80', 'client.any.internal')).toMatchObject(
    arrivingAs(reply.split(' ')[1]!, web.address),
  )
  expect(await why(one.address, '--udp 53')).toMatchObject(arrivingAs(client.address, one.address))
  expect(await why('absent.any.internal')).toMatchObject(stoppedBy('no container that this node knows'))

  const trace = one.machine.start('trace --connections')
  await expect.poll(() => trace.output.stderr, NAMES_POLL).toContain('tracing')
  const address = await client.resolve(DB)
  expect(await client.connect(address)).toBe(`shop-db-1@two ${client.address}`)
  expect(await client.connect(await client.resolve('web.any.internal'))).toBe(reply)
  expect(await client.resolve('absent.any.internal')).toBe('ENOTFOUND')
  expect(await client.connect(await client.resolve(OLD))).toBe('ECONNREFUSED')
  await expect.poll(() => trace.output.stdout, NAMES_POLL).toContain('on two that has stopped')
  const lines = (await trace.interrupt()).stdout.split('\n')
  expect(lines).toContainEqual(expect.stringContaining(`${DB}:80 (${db.address}:80): ok`))
  expect(lines).toContainEqual(expect.stringContaining('for absent.any.internal: name not found'))
  const isExpected = (line: string) => line.includes(OLD) || line.includes('absent.any.internal')
  expect(lines.filter((line) => /^[✗!?]/.test(line) && !isExpected(line))).toEqual([])

  await two.service.interrupt()
  await expect.poll(() => why(address), NAMES_POLL).toMatchObject(stoppedBy('service of two does not respond'))
  await one.service.interrupt()
  expect(await why(address)).toMatchObject(stoppedBy('service of this node does not run'))
  expect(await why(one.address, '--udp 53')).toMatchObject(stoppedBy('service of this node does not run'))
})
