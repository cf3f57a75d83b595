// Pings of many sizes between pods whose own MTU is larger than the tunnel's: each is answered, or the pod is told the MTU.
// The short suite has sizes around the MTU, the long one all of them.
import { beforeAll, describe, expect, test } from 'vitest'
import type { IpFamily } from '../../../src/base/ip-family.ts'
import { echoHeaderBytes } from '../../../src/host/echo.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { ip } from '../host/own-namespace.ts'
import { labUnderTest } from '../lab/lab-under-test.ts'

const OVERLAY_MTU = 1450
const POD_MTU = 1500
/** Pings at the same time. */
const PARALLEL = 8

type Outcome = 'delivered' | 'told' | 'lost'

/** `sizes` are those of whole inner IPv4 packets. */
export function describeSizes(sizes: readonly number[]): void {
  describe(`${sizes.length} sizes around an MTU of ${OVERLAY_MTU}`, () => {
    const lab = labUnderTest({ name: 'sizes', pods: 1, kernel: ['host2'], underlay: 'wire' })

    describe.each([
      ['pod1.1', 'pod3.1'],
      ['pod1.1', 'pod2.1'],
      ['pod2.1', 'pod3.1'],
    ])('from %s to %s', (from, to) => {
      beforeAll(() => letPodsSendMore(lab()))

      test('are delivered, or the pod is told', () => expectSizes(lab(), from, to, sizes))

      test('without DF are delivered, if necessary in fragments', () => expectAllDelivered(lab(), from, to, sizes))
    })
  })
}

/** Gives pods and their bridges a larger MTU than the tunnel has. */
export function letPodsSendMore(lab: Lab): void {
  for (const pod of lab.pods) {
    ip('-n', pod.namespace, 'link', 'set', 'eth0', 'mtu', String(POD_MTU))
    for (const device of [pod.name, 'cni0']) {
      ip('-n', lab.namespace(pod.host), 'link', 'set', device, 'mtu', String(POD_MTU))
    }
  }
}

/** Checks that packets up to the limit are delivered, and that the pod is told the limit for each larger one. */
export async function expectSizes(
  lab: Lab,
  from: string,
  to: string,
  sizes: readonly number[],
  { family = 'ipv4', limit = OVERLAY_MTU }: { readonly family?: IpFamily; readonly limit?: number } = {},
): Promise<void> {
  const expected = sizes.map((size) => [size, size <= limit ? 'delivered' : 'told'])
  expect(await sweep(lab, from, to, sizes, 'do', family, limit)).toEqual(expected)
}

/** Checks that packets without DF are delivered, whatever their size. */
export async function expectAllDelivered(lab: Lab, from: string, to: string, sizes: readonly number[]): Promise<void> {
  expect(await sweep(lab, from, to, sizes, 'dont')).toEqual(sizes.map((size) => [size, 'delivered']))
}

/** What happens to one ping of each size; `sizes` are those of whole inner packets, `limit` is the one pods must be told. */
async function sweep(
  lab: Lab,
  from: string,
  to: string,
  sizes: readonly number[],
  dontFragment: 'do' | 'dont',
  family: IpFamily = 'ipv4',
  limit = OVERLAY_MTU,
): Promise<(readonly [number, Outcome])[]> {
  const outcomes: (readonly [number, Outcome])[] = []
  let next = 0
  const worker = async () => {
    for (let index = next++; index < sizes.length; index = next++) {
      const size = sizes[index]!
      const output = await onePing(lab, from, lab.endpoint(to, family).address, size, dontFragment)
      outcomes[index] = [size, outcomeOf(output, limit)]
    }
  }
  await Promise.all(Array.from({ length: PARALLEL }, worker))
  return outcomes
}

/** The output of one ping whose whole packet has so many bytes. */
export async function onePing(
  lab: Lab,
  from: string,
  address: string,
  bytes: number,
  dontFragment: 'do' | 'dont' = 'do',
) {
  const size = String(bytes - echoHeaderBytes(address))
  const { stdout, stderr } = await lab.exec(from, ['ping', '-nc1', '-W10', '-M', dontFragment, '-s', size, address])
  return stdout + stderr
}

function outcomeOf(output: string, limit: number): Outcome {
  if (/\b1 received\b/.test(output)) return 'delivered'
  // The host tells it, or the pod's own kernel, which remembers it.
  const told = `(Frag needed and DF set \\(mtu = |Packet too big: mtu=|message too long, mtu[=:] ?)${limit}\\b`
  return new RegExp(told).test(output) ? 'told' : 'lost'
}
