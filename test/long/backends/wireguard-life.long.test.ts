// The backend `wireguard` in labs: the life of a node, and every mode with both families.
import { describe, expect, test } from 'vitest'
import { Lab } from '../../../src/learn/lab/lab.ts'
import type { LabOptions } from '../../../src/learn/lab/plan.ts'
import { askDoctor, askInHost } from '../../support/lab/ask-in-host.ts'
import {
  downAtEnd,
  eventually,
  expectPodsReachEachOther,
  leaseText,
  statusOf,
  withLongWaits,
} from '../../support/lab/lab-under-test.ts'
import { PRESHARED_KEY, sessionsOf } from '../../support/lab/wireguard-hosts.ts'
import { testNodeLife } from '../../support/scenarios/node-life.ts'

describe('with a PSK, and one host behind a router', () => {
  testNodeLife({
    lab: { name: 'wglife', backend: 'wireguard', backendKeys: { PSK: PRESHARED_KEY }, routed: ['host2'] },
    mtuBytes: 1420,
    forwardsWithoutDaemon: true,
    expectNodes(lab, subnets) {
      const hosts = Object.keys(subnets)
      const keysOf = (names: string[]) => names.map((name) => statusOf(lab, name).wireguard!.publicKey).sort()
      for (const host of hosts) {
        const known = sessionsOf(statusOf(lab, host)).map(({ publicKey }) => publicKey)
        expect(known.sort()).toEqual(keysOf(hosts.filter((other) => other !== host)))
      }
    },
  })
})

const IPV4_END = '192.168.56.12:'
const IPV6_END = '[fd00:192:168:56::12]:'

test.each<[string, LabOptions['family'], Record<string, string>]>([
  ['separate', 'dual', { 'flannel-wg': `${IPV4_END}51820`, 'flannel-wg-v6': `${IPV6_END}51821` }],
  ['separate', 'ipv6', { 'flannel-wg-v6': `${IPV6_END}51821` }],
  ['auto', 'dual', { 'flannel-wg': `${IPV4_END}51820` }],
  ['ipv4', 'dual', { 'flannel-wg': `${IPV4_END}51820` }],
  ['ipv6', 'dual', { 'flannel-wg': `${IPV6_END}51820` }],
])('Mode %s in a lab of the family %s carries full-size packets by %j', async (Mode, family, endpoints) => {
  const name = `wg${Mode}${family}`
  downAtEnd(name)
  const options = { name, backend: 'wireguard', backendKeys: { Mode }, family, hosts: 2, pods: 1 } as const
  const lab = withLongWaits(await Lab.up(options))
  for (const podFamily of family === 'dual' ? (['ipv4', 'ipv6'] as const) : (['ipv6'] as const)) {
    await expectPodsReachEachOther(lab, 2, podFamily)
    const full = { family: podFamily, sizeBytes: 1420 - (podFamily === 'ipv4' ? 28 : 48), dontFragment: true }
    expect(await lab.ping('pod1.1', 'pod2.1', full)).toMatchObject({ received: 1 })
  }
  await eventually(() => {
    const shaken = sessionsOf(statusOf(lab, 'host1')).filter(({ lastHandshake }) => lastHandshake !== null)
    expect(Object.fromEntries(shaken.map(({ device, endpoint }) => [device, endpoint]))).toEqual(endpoints)
  })

  const key = `${family === 'dual' ? '10.244.1.0-24' : '0.0.0.0-0'}&fd00:10:244:1::-64`
  const data = (port: number) => `{"PublicKey":"${statusOf(lab, 'host1').wireguard!.publicKey}","Port":${port}}`
  const ipv4Data = family === 'dual' ? `"BackendData":${data(51820)},` : ''
  const ipv6Data = `"BackendV6Data":${data(Mode === 'separate' ? 51821 : 51820)}`
  expect(leaseText(name, key)).toContain(`"BackendType":"wireguard",${ipv4Data}${ipv6Data}}`)

  expect((await askDoctor(lab, 'host1', '--peers')).failed).toEqual([])
  const { json } = await askInHost(lab, 'host1', 'why', 'pod1.1', 'pod2.1', '-6', '--name', name)
  expect(json).toMatchObject({ verdict: 'yes' })
})
