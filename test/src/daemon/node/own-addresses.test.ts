// A node whose address, or the public address in its lease, is inside a pod network: at the start, when the underlay moves, and
// when the config in the store changes.
import { describe, expect, test } from 'vitest'
import { parseIpv4, parseIpv6 } from '../../../../dataplane/wire/address.ts'
import type { FlanneletteError } from '../../../../src/base/errors.ts'
import { decodeBackend } from '../../../../src/config/decode-backend.ts'
import { parseNetworkConfig } from '../../../../src/config/network-config.ts'
import { validateForNode } from '../../../../src/daemon/node/own-addresses.ts'
import type { UnderlayInterface } from '../../../../src/host/underlay/choice.ts'
import { CONFIG, ETH0, makeHost, running } from '../../../support/host/agent-host.ts'
import { following, OLD_TEXT } from '../../../support/host/following-host.ts'

const INSIDE = parseIpv4('10.244.7.7')!
const OUTSIDE = parseIpv4('203.0.113.5')!
const INSIDE_IPV6 = parseIpv6('fd00:10:244:7::7')!
const OUTSIDE_IPV6 = parseIpv6('2001:db8::1')!

const IPV4 = { Network: '10.244.0.0/16', Backend: { Type: 'vxlan' } }
const DUAL = { ...IPV4, EnableIPv6: true, IPv6Network: 'fd00:10:244::/48' }
const IPV6 = { ...DUAL, EnableIPv4: false, Network: undefined }
const HOST_GW = { Backend: { Type: 'host-gw' } }

/** Code, exit code and message with which a start refuses the addresses; `null` if it accepts them. */
function refusal(json: object, addresses: UnderlayInterface['addresses'], ...publicAddresses: (number | bigint)[]) {
  const config = parseNetworkConfig(JSON.stringify(json))
  try {
    validateForNode({ config, backend: decodeBackend(config) }, { underlay: { addresses }, publicAddresses })
    return null
  } catch (error) {
    const { code, exitCode, oneLine } = error as FlanneletteError
    return `${code} ${exitCode} ${oneLine}`
  }
}

test.each(['vxlan', 'udp'])('--public-ip inside the pod network of %s is refused with a remedy', (Type) => {
  expect(refusal({ ...IPV4, Backend: { Type } }, [OUTSIDE], INSIDE)).toMatch(
    /^network-overlap 1 --public-ip 10\.244\.7\.7 lies inside the pod network 10\.244\.0\.0\/16: .*remove --public-ip/,
  )
})

test('--public-ipv6 inside the pod network is refused', () => {
  const message = '--public-ipv6 fd00:10:244:7::7 lies inside the pod network fd00:10:244::/48'
  expect(refusal(DUAL, [OUTSIDE, OUTSIDE_IPV6], INSIDE_IPV6)).toContain(message)
})

test('an interface address inside the pod network is refused, also if --public-ip repeats it', () => {
  const message = "10.244.0.0/16 covers this host's own address 10.244.7.7. Set Network"
  expect(refusal({ ...IPV4, ...HOST_GW }, [INSIDE])).toContain(message)
  expect(refusal(IPV4, [INSIDE], INSIDE)).toContain(message)
})

test('an IPv6 interface address inside the pod network is refused, beside IPv4 and alone', () => {
  const message = "covers this host's own address fd00:10:244:7::7. Set IPv6Network"
  expect(refusal({ ...DUAL, ...HOST_GW }, [OUTSIDE, INSIDE_IPV6])).toContain(message)
  expect(refusal(IPV6, [INSIDE_IPV6])).toContain(message)
})

test.each([
  ['outside the pod network', IPV4, ETH0.addresses[0], OUTSIDE],
  ['of a backend without a tunnel', { ...IPV4, Backend: { Type: 'alloc' } }, OUTSIDE, INSIDE],
  ['of IPv6 that no tunnel uses', { ...DUAL, Backend: { Type: 'vxlan', IPv6OverIPv4: true } }, OUTSIDE, INSIDE_IPV6],
  ['of IPv4 that no tunnel uses', IPV6, OUTSIDE_IPV6, INSIDE],
])('a public address %s is accepted', (_, config, address, publicAddress) => {
  expect(refusal(config, [address], publicAddress)).toBeNull()
})

describe('a node', () => {
  test('with such a --public-ip does not start, and takes no lease', async () => {
    const host = makeHost()
    const { agent, backend } = host.boot({ publicAddresses: [INSIDE] })
    await expect(agent.start()).rejects.toMatchObject({ code: 'network-overlap', exitCode: 1 })
    expect([host.shared.leases(), backend.local, host.env()]).toEqual([[], null, null])
  })

  test('does not move to an address of pods, logs it, and moves to the next one', async () => {
    const node = await following()
    node.readdress('10.244.7.7')
    await node.clock.advance(30_000)
    expect(node.lease().attributes.publicIp).toBe(ETH0.addresses[0])
    expect(node.backend.local?.tunnels[0].underlayAddress).toBe(ETH0.addresses[0])
    expect(node.log.of('underlay-unfollowed')[0]?.message).toContain("covers this host's own address 10.244.7.7")
    node.readdress('203.0.113.5')
    await node.clock.advance(30_000)
    expect(node.lease().attributes.publicIp).toBe(OUTSIDE)
  })

  const changedTo = async (host: ReturnType<typeof makeHost>, config: string) => {
    host.shared.config = config
    await host.clock.advance(300_000)
    return host.log.of('config-changed').at(-1)?.message
  }

  test('says of a changed config that it could not start with it, and why', async () => {
    const { host } = await running({ publicAddresses: [OUTSIDE] })
    const logged = 'the network config in the store has changed'
    expect(await changedTo(host, '{"Network":"192.0.0.0/16","Backend":{"Type":"vxlan"}}')).toMatch(
      `${logged} (Network: "10.244.0.0/16" → "192.0.0.0/16"). Correct the config, because this node cannot start with it: the pod network 192.0.0.0/16 covers this host's own`,
    )
    expect(await changedTo(host, '{"Network":"203.0.113.0/24","SubnetLen":28,"Backend":{"Type":"vxlan"}}')).toMatch(
      'cannot start with it: --public-ip 203.0.113.5 lies inside the pod network 203.0.113.0/24',
    )
    expect(await changedTo(host, '{"Network":"10.244.0.0/30"}')).toMatch(
      /cannot start with it: network config: Network/,
    )
    expect(await changedTo(host, '{"Network":')).toMatch(
      /\(the whole text\).* this node cannot start with it: .*line 1/,
    )
    expect(await changedTo(host, CONFIG.replace('244', '99'))).toMatch(/Restart the daemon on every node/)
  })

  test('judges it by the address that the node has moved to', async () => {
    const node = await following()
    node.readdress('203.0.113.5')
    await node.clock.advance(30_000)
    expect(OLD_TEXT).toMatch(/^192\.0\./)
    expect(await changedTo(node, '{"Network":"192.0.0.0/16","Backend":{"Type":"vxlan"}}')).toMatch(/Restart the daemon/)
    expect(await changedTo(node, '{"Network":"203.0.0.0/16","Backend":{"Type":"vxlan"}}')).toMatch(
      /cannot start with it/,
    )
  })
})
