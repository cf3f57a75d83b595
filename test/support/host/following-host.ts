// A node in memory that follows its underlay, on a host whose interface the test changes.

import { parseIpv4, parseIpv6 } from '../../../dataplane/wire/address.ts'
import { FlanneletteError } from '../../../src/base/errors.ts'
import { mapTunnels } from '../../../src/daemon/backend/node.ts'
import type { AgentOptions } from '../../../src/daemon/node/agent-options.ts'
import type { AddressInfo, LinkInfo } from '../../../src/host/ip.ts'
import type { UnderlayInterface } from '../../../src/host/underlay/choice.ts'
import { CONFIG, ETH0, makeHost, started } from './agent-host.ts'

/** The address of {@link ETH0}. */
export const OLD_TEXT = '192.0.2.1'

const NO_ADDRESS = new FlanneletteError('interface-unsuitable', 'interface eth0 has no usable address')

/** What a host begins with. */
export interface FirstUnderlay {
  readonly choice: UnderlayInterface
  /** All addresses of the interface. */
  readonly texts: readonly string[]
}

/** `carry` gives the interface these addresses and an MTU, and kicks the follower. */
export async function following(
  changes: Partial<AgentOptions> = {},
  config = CONFIG,
  first: FirstUnderlay = { choice: ETH0, texts: [OLD_TEXT] },
) {
  const host = makeHost(config)
  let link: LinkInfo | null = null
  let kick = () => {}
  let choice: UnderlayInterface | FlanneletteError = first.choice
  const carry = (texts: readonly string[], mtu = 1500, more: Partial<LinkInfo> = {}) => {
    const addr_info: AddressInfo[] = texts.map((local) => {
      return { family: local.includes(':') ? 'inet6' : 'inet', local, prefixlen: 24, scope: 'global' }
    })
    link = { ifindex: 2, ifname: 'eth0', mtu, flags: ['UP', 'LOWER_UP'], addr_info, ...more }
    kick()
  }
  carry(first.texts)
  const node = await started(host, {
    selectUnderlay: async () => {
      if (choice instanceof FlanneletteError) throw choice
      if (choice === first.choice && link?.addr_info?.length === 0) throw NO_ADDRESS
      return choice
    },
    underlayWatch: {
      readLink: async () => link,
      watch: (kickLoop) => {
        kick = kickLoop
        return { stop: () => {} }
      },
    },
    ...changes,
  })
  return {
    ...host,
    ...node,
    subnet: node.agent.report().node!.tunnels[0].networks[0]!.subnet,
    carry,
    /** Gives the interface these addresses, and makes it the result of the selection. */
    readdress: (...texts: [string, ...string[]]) => {
      choice = { ...ETH0, addresses: mapTunnels(texts, (text) => parseIpv4(text) ?? parseIpv6(text)!) }
      carry(texts)
    },
    choose: (next: typeof choice) => {
      choice = next
    },
    /** The underlay address in the agent's report. */
    address: () => node.agent.report().node?.tunnels[0].underlayAddress,
    written: host.shared.allocations().revision,
    revision: () => host.shared.allocations().revision,
    lease: () => host.shared.leases()[0]!,
  }
}
