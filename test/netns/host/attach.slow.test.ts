// `attach` and `detach` with the real CNI plugins, on a host that has a subnet.env.
// @module-tag cni-plugins
// @module-tag ping
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { execIn, ip, linesOf, ownNamespace } from '../../support/host/own-namespace.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'

function hostWith(subnet: string, more = '') {
  const namespace = ownNamespace()
  const directory = temporaryDirectory()
  const file = join(directory, 'subnet.env')
  const lease = (own: string) =>
    writeFileSync(
      file,
      `FLANNEL_NETWORK=10.244.0.0/16\nFLANNEL_SUBNET=${own}\nFLANNEL_MTU=1400\nFLANNEL_IPMASQ=true\n${more}`,
    )
  lease(subnet)
  return {
    namespace,
    file,
    lease,
    run: (...args: string[]) =>
      attempt(['nsenter', `--net=/run/netns/${namespace}`, ...flannelette(...args, '--subnet-file', file)]),
    isClean: () =>
      !existsSync(join(directory, 'flannelette-netns')) &&
      linesOf(ip('-n', namespace, '-o', 'link')).every((line) => !/cni|veth/.test(line)),
  }
}

test('namespaces get addresses of the lower half and reach each other, and the last detach leaves nothing', async () => {
  const host = hostWith('10.244.7.1/24')
  const blue = ownNamespace()
  const green = ownNamespace()
  const results = await Promise.all([blue, green].map((name) => host.run('attach', name)))
  expect(results.map(({ stdout }) => stdout).sort()).toEqual(['10.244.7.2/25\n', '10.244.7.3/25\n'])
  const address = results[1]!.stdout.trim()
  execIn(blue, 'ping', '-c1', '-w10', address.split('/')[0]!)
  expect(ip('-n', blue, 'link', 'show', 'eth0')).toContain('mtu 1400')
  expect(ip('-n', blue, 'route')).toMatch(/default via 10\.244\.7\.1 .*10\.244\.0\.0\/16 via 10\.244\.7\.1 /s)

  const again = await host.run('attach', `/run/netns/${green}`, '--json')
  expect(again.stderr).toContain('already attached')
  expect(JSON.parse(again.stdout)).toMatchObject({ version: 1, interface: 'eth0', addresses: [address] })

  const other = hostWith('10.244.8.1/24')
  const second = flannelette('attach', ownNamespace(), '--subnet-file', other.file)
  expect((await attempt(second, { namespace: host.namespace })).stderr).toContain('cni-netns has namespaces')

  expect(await host.run('detach', green)).toMatchObject({ exitCode: 0, stdout: `released ${address}\n` })
  expect(ip('-n', green, 'link')).not.toContain('eth0')
  await host.run('detach', blue)
  expect(host.isClean()).toBe(true)
})

test('the address of a deleted namespace is given out again, and a new subnet replaces the address', async () => {
  const host = hostWith('10.244.7.1/29')
  const gone = `${host.namespace}-gone`
  const next = ownNamespace()
  ip('netns', 'add', gone)
  const only = await host.run('attach', gone)
  const refused = await host.run('attach', next)
  ip('netns', 'delete', gone)
  expect(only.stdout).toBe('10.244.7.2/30\n')
  expect(refused).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('no IP addresses available') })
  await vi.waitUntil(() => !ip('-n', host.namespace, 'link').includes('veth'), 20_000)
  expect((await host.run('attach', next)).stdout).toBe(only.stdout)

  host.lease('10.244.9.1/24')
  expect((await host.run('attach', next)).stdout).toBe('10.244.9.2/25\n')
  expect(ip('-n', host.namespace, '-4', 'address')).not.toContain('10.244.7.')
})

test("a namespace keeps its interface and its default route, and gets both of the node's families", async () => {
  const host = hostWith('10.244.7.1/24', 'FLANNEL_IPV6_NETWORK=fd00::/56\nFLANNEL_IPV6_SUBNET=fd00:0:0:7::1/64\n')
  const used = ownNamespace()
  execIn(used, 'sh', '-ec', 'ip link add eth0 up type bridge; ip route add default dev eth0')
  expect(await host.run('attach', used)).toMatchObject({ exitCode: 2, stderr: expect.stringContaining('--interface') })
  expect(host.isClean()).toBe(true)
  expect((await host.run('attach', used, '--interface', 'eth1')).stdout).toBe('10.244.7.2/25\nfd00:0:0:7::2/65\n')
  expect(linesOf(ip('-n', used, 'route', 'show', 'default'))).toEqual([expect.stringContaining('dev eth0')])
})

test('a refusal says why, and changes nothing', async () => {
  const host = hostWith('10.244.7.1/24')
  const refusal = async (name: string) => (await host.run('attach', name)).stderr
  const names = ['flx-missing', '/etc/passwd', host.namespace, '/proc/self/ns/uts']
  expect(await Promise.all(names.map(refusal))).toEqual(
    ['does not exist', 'is not a namespace', 'namespace of this host', 'not a network namespace'].map((words) =>
      expect.stringContaining(words),
    ),
  )
  execIn(host.namespace, 'sh', '-ec', 'ip link add docker0 type bridge; ip address add 10.244.7.1/24 dev docker0')
  expect(await refusal(ownNamespace())).toContain('the bridge docker0 has 10.244.7.1/24')
  expect(host.isClean()).toBe(true)
})
