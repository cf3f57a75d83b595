// What the test of all pairs does from outside the network: a stranger on the link of each host, and a capture at its router.
import { expect } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { execIn } from '../host/own-namespace.ts'
import { Capture } from '../lab/capture.ts'
import type { Outlet } from './internet.ts'

/** A stranger who routes everything through a host, as anyone on its link can. */
export class Stranger {
  readonly #namespace: string

  constructor({ connectStranger, address, ipv6Address }: Outlet) {
    this.#namespace = connectStranger()
    for (const gateway of [address, ...(ipv6Address === null ? [] : [ipv6Address])]) {
      execIn(this.#namespace, 'ip', 'route', 'replace', 'default', 'via', gateway)
    }
  }

  async fetch(url: string): Promise<string> {
    return (await attempt(['timeout', '5', 'busybox', 'wget', '-qO-', url], { namespace: this.#namespace })).stdout
  }

  /** Fails if a ping or a connection gets any response from one of the addresses, at a port where a server listens. */
  async expectNoResponse(servers: readonly (readonly [address: string, port: number])[]): Promise<void> {
    const tries = servers.flatMap(([address, port]) => [
      `ping -c 2 -W 1 ${address}`,
      `timeout 3 bash -c ': </dev/tcp/${address}/${port}'`,
    ])
    const results = await Promise.all(tries.map((line) => attempt(['sh', '-c', line], { namespace: this.#namespace })))
    expect(
      tries.filter((_, index) => results[index]!.exitCode === 0),
      'what the stranger reaches',
    ).toEqual([])
  }
}

/** Captures the packets from or to these networks that hosts send to their router. Direct peers only cross its bridge. */
export function captureAtRouter({ neighbour, routerDevice }: Outlet, networks: readonly string[]): Promise<Capture> {
  const mac = execIn(neighbour, 'cat', `/sys/class/net/${routerDevice}/address`).trim()
  const filter = `ether dst ${mac} and (ip or ip6) and (${networks.map((network) => `net ${network}`).join(' or ')})`
  return Capture.start({ namespace: neighbour, device: routerDevice, direction: 'inout', filter })
}
