// A node behind 1:1 NAT that follows the advice to name its public address.
import { expect, test } from 'vitest'
import { execIn, ip } from '../../support/host/own-namespace.ts'
import { answered } from '../../support/lab/answered.ts'
import {
  daemonArguments,
  leasesIn,
  RunningDaemon,
  readyDaemon,
  runDaemons,
  twoHosts,
} from '../../support/lab/daemon-under-test.ts'

const PUBLIC = '203.0.113.7'

test('a node that adds --public-ip is told to add --iface, then keeps its subnet and is reached', async () => {
  const [inside, outside] = twoHosts()
  // The peer's host does the work of the router: it knows the node by the public address only.
  ip('-n', outside.namespace, 'route', 'add', PUBLIC, 'via', inside.address)
  const chain = (hook: string, rule: string) => `chain ${hook} { type filter hook ${hook} priority -300; ${rule}; };`
  const inward = chain('output', `ip daddr ${PUBLIC} ip daddr set ${inside.address}`)
  const outward = chain('prerouting', `ip saddr ${inside.address} ip saddr set ${PUBLIC}`)
  execIn(outside.namespace, 'nft', `table ip router { ${inward} ${outward} }`)
  const [before, peer] = await runDaemons([inside, outside])
  const { subnet, vtepMac } = before!.status!.lease!
  expect(await answered(inside.namespace, peer!.overlayAddress)).toBe(0)
  await before!.end('SIGTERM')

  const alone = daemonArguments(inside, ['--public-ip', PUBLIC]).filter((word) => !['--iface', 'eth0'].includes(word))
  const refused = new RunningDaemon(inside, alone)
  expect(await refused.exited()).not.toBe(0)
  expect(refused.messages.join()).toMatch(/behind NAT, keep --public-ip.*--iface: eth0/)

  const after = await readyDaemon(inside, 1, ['--public-ip', PUBLIC, '--iface', inside.address])
  expect(after.status?.lease).toMatchObject({ subnet, vtepMac, publicIp: PUBLIC })
  expect(leasesIn(inside.store)).toHaveLength(2)
  await expect.poll(() => peer!.status?.peers[0]?.publicIp).toBe(PUBLIC)
  expect(await answered(inside.namespace, peer!.overlayAddress)).toBe(3)
})
