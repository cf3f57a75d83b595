// What the firewall rules of a lab's hosts do to packets: to pods, to other hosts, and to an outside address that has no
// route to any pod.
import { beforeAll, describe, expect, test } from 'vitest'
import { batch } from '../../../src/host/ip.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { answered } from './answered.ts'
import { outputOn } from './lab-under-test.ts'
import { type Receiver, seenSource } from './seen-source.ts'

/** Addresses on the underlay's switch, without a route to any pod. */
const OUTSIDE = '192.168.56.1'
const OUTSIDE_IPV6 = 'fd00:56::1'
const VXLAN_PORT = 8472
const HOSTS = [
  { kind: 'userspace', host: 'host1', other: 'host2', address: '192.168.56.11', overlay: '10.244.1.0' },
  { kind: 'kernel', host: 'host2', other: 'host1', address: '192.168.56.12', overlay: '10.244.2.0' },
] as const

/** Gives the switch an address of each family, and the hosts one of IPv6. */
async function addOutside(lab: Lab): Promise<void> {
  const where = { namespace: lab.namespace('switch') }
  await batch('ip', [`address add ${OUTSIDE}/24 dev switch`, `address add ${OUTSIDE_IPV6}/64 dev switch nodad`], where)
  for (const [index, { host }] of HOSTS.entries()) {
    const address = `address add fd00:56::1${index + 1}/64 dev eth0 nodad`
    await batch('ip', [address], { namespace: lab.namespace(host) })
  }
}

/** Tests each rule by a packet that it matches; the lab has two hosts with a pod each. */
export function trafficTests(lab: () => Lab): void {
  beforeAll(() => addOutside(lab()))

  describe.each(HOSTS)('packets of a host with the $kind dataplane', ({ host, other, address, overlay }) => {
    const number = host.slice(-1)
    const pod = (of: string = host) => lab().endpoint(`pod${of.slice(-1)}.1`)
    const here = () => lab().namespace(host)
    const outside = (): Receiver => ({ namespace: lab().namespace('switch'), address: OUTSIDE })

    test('from a pod to an outside address have the address of the host', async () => {
      expect(await seenSource(pod(), outside())).toBe(address)
    })

    test('from a pod to an outside IPv6 address are masqueraded too: no route leads back to the pod', async () => {
      expect(await answered(lab().namespace(`pod${number}.1`), OUTSIDE_IPV6, 1, 10_000)).toBe(1)
    })

    test('from pod to pod keep their source, and the tunnel between the hosts keeps its own', async () => {
      expect(await seenSource(pod(), pod(other))).toBe(pod().address)
      const tunnel = { namespace: lab().namespace(other), port: VXLAN_PORT }
      expect(await seenSource(pod(), pod(other), tunnel)).toBe(address)
    })

    test('from the host to a pod of another host have its overlay address, also when bound to another', async () => {
      expect(await seenSource({ namespace: here() }, pod(other))).toBe(overlay)
      expect(await seenSource({ namespace: here(), address }, pod(other))).toBe(overlay)
    })

    test('from outside to a published port keep their source through its own host, and lose it through another', async () => {
      const { namespace } = outside()
      for (const [to, source] of [
        [host, OUTSIDE],
        [other, overlay],
      ] as const) {
        const rule = `ip saddr ${OUTSIDE} ip protocol udp dnat to ${pod(to).address}`
        await outputOn(
          lab(),
          host,
          'nft',
          `table ip ports { chain one { type nat hook prerouting priority dstnat; ${rule}; }; }`,
        )
        expect(await seenSource({ namespace }, { namespace: here(), address }, pod(to))).toBe(source)
        await outputOn(lab(), host, 'nft', 'delete table ip ports')
      }
    })

    test('that another program has marked for masquerading are left to that program', async () => {
      const chain =
        'chain marking { type filter hook prerouting priority mangle; ip daddr 192.168.56.1 meta mark set 0x4000; }'
      await outputOn(lab(), host, 'nft', `table ip proxy { ${chain}; }`)
      expect(await seenSource(pod(), outside())).toBe(pod().address)
      await outputOn(lab(), host, 'nft', 'delete table ip proxy')
    })
  })
}
