// The bridges of pods that only the configs of Podman and of the CNI plugin name.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { parsePrefix } from '../../../dataplane/index.ts'
import { readConfiguredBridges } from '../../../src/host/configured-bridges.ts'
import { bridgedPods } from '../../../src/host/pod-bridge.ts'
import { bridge } from '../../support/commands/doctor-facts.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const SUBNET = parsePrefix('10.244.1.0/24')!

function directoryWith(...configs: unknown[]): string {
  const directory = temporaryDirectory()
  for (const [index, config] of configs.entries())
    writeFileSync(join(directory, `${index}.json`), JSON.stringify(config))
  return directory
}

function podmanNetwork(name: string, subnet: string, gateway: string): object {
  return { driver: 'bridge', network_interface: name, dns_enabled: true, subnets: [{ subnet, gateway }] }
}

test("Podman's bridge in the node's subnet is known with its name server, before and after its creation", () => {
  const networks = directoryWith(
    'no network',
    podmanNetwork('podman1', '10.89.0.0/24', '10.89.0.1'),
    podmanNetwork('podman2', '10.244.1.128/25', '10.244.1.129'),
    podmanNetwork('podman3', 'fd00::/64', 'fd00::1'),
  )
  const configured = readConfiguredBridges('/nonexistent', networks)
  const pod = { bridge: 'podman2', pod: '10.244.1.130', nameServer: '10.244.1.129' }
  expect(bridgedPods(SUBNET, [], configured)).toEqual([{ ...pod, isAbsent: true }])
  expect(bridgedPods(SUBNET, [bridge('podman2', '10.244.1.129/25')], configured)).toEqual([pod])
})

test('the bridge of a CNI config counts until another bridge has its addresses', () => {
  const configs = directoryWith({ plugins: [{ type: 'flannel', delegate: { bridge: 'pods' } }, { type: 'portmap' }] })
  const configured = readConfiguredBridges(configs, '/nonexistent')
  expect(bridgedPods(SUBNET, [], configured)).toMatchObject([{ bridge: 'pods' }])
  expect(bridgedPods(SUBNET, [bridge('docker0', '10.244.1.1/24')], configured)).toMatchObject([{ bridge: 'docker0' }])
})
