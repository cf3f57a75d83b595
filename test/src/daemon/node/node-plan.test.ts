// The node after a change of the underlay.
import { describe, expect, test } from 'vitest'
import type { LocalNode } from '../../../../src/daemon/backend/node.ts'
import { movedTo, usesUnderlay, withUnderlayMtu } from '../../../../src/daemon/node/node-plan.ts'
import type { UnderlayInterface } from '../../../../src/host/underlay/choice.ts'
import { ip, ip6 } from '../../../support/engine/packets.ts'
import { IPV4_NETWORK, IPV6_NETWORK, localNodeWith } from '../../../support/host/local-vtep.ts'

const NODE = localNodeWith({ networks: [IPV4_NETWORK] })
const [OVER_IPV4] = NODE.tunnels
const OVER_IPV6 = {
  deviceName: 'flannel-v6.1',
  underlayAddress: ip6('2001:db8::1'),
  mtuBytes: 1430,
  mac: 6,
  networks: [IPV6_NETWORK],
}
const DUAL = localNodeWith(OVER_IPV4, OVER_IPV6)
const eth1 = (...addresses: UnderlayInterface['addresses']) => ({ name: 'eth1', addresses }) as UnderlayInterface

test('a move takes each tunnel to the address of its family', () => {
  const to = eth1(ip('192.0.2.9'), ip6('2001:db8::9'))
  const moved = movedTo(DUAL, to)
  expect(moved.underlayInterface).toBe('eth1')
  expect(moved.tunnels).toEqual([
    { ...OVER_IPV4, underlayAddress: ip('192.0.2.9') },
    { ...OVER_IPV6, underlayAddress: ip6('2001:db8::9') },
  ])
  expect([usesUnderlay(moved, to), usesUnderlay(DUAL, eth1(ip('192.0.2.9')))]).toEqual([true, false])
})

describe('another MTU of the underlay', () => {
  const vxlan = { encapsulation: 'vxlan', mtuBytes: null, underlay: 'ipv4' } as const
  const follow = (node: LocalNode, bytes: number, mtuBytes: number | null = null) => {
    return withUnderlayMtu(node, bytes, { ...vxlan, mtuBytes } as never)
  }

  test('is that of both tunnels, less what each adds', () => {
    const { changed: alone, sentence } = follow(NODE, 1400)
    expect([alone?.tunnels[0].mtuBytes, sentence]).toEqual([1350, expect.stringMatching(/^MTU/)])
    expect(follow(DUAL, 1400).changed?.tunnels.map(({ mtuBytes }) => mtuBytes)).toEqual([1350, 1330])
  })

  test('that equals the old one changes nothing', () => {
    expect(follow(DUAL, 1500)).toEqual({ changed: null, sentence: null })
  })

  test.each([
    ['the config fixes another', NODE, 1400, 1500, /fixed by the config/],
    ['it is too small for IPv6', DUAL, 1345, null, /at least 1280 are needed/],
  ])('is not followed where %s', (_, local, bytes, configured, sentence) => {
    expect(follow(local, bytes, configured)).toEqual({ changed: null, sentence: expect.stringMatching(sentence) })
  })
})
