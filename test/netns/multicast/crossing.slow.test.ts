// Multicast between the pods of three hosts, with the kernel as the referee. One host has the kernel dataplane.
// @module-tag daemon
// @module-tag vxlan
import { expect, onTestFinished, test } from 'vitest'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { ipOn, labUnderTest, outputOn } from '../../support/lab/lab-under-test.ts'
import { expectReceivers, listen, reportOf, send, startRelays, WAIT } from '../../support/multicast/relays.ts'

const lab = labUnderTest({ name: 'groups', hosts: 3, pods: 2, kernel: ['host3'] })
const pod = (name: string) => lab().namespace(name)
const GROUP = '239.255.0.1'

test('datagrams of any size reach the pods that listen, with the address of their sender, and no other host', async () => {
  const bridgeOf = async (host: string) => {
    const [{ address, mtu }] = JSON.parse(await outputOn(lab(), host, 'ip', '-json', 'link', 'show', 'cni0'))
    return { address, mtu }
  }
  const bridge = await bridgeOf('host1')
  const listeners = await Promise.all(['pod1.2', 'pod2.1', 'pod2.2'].map((name) => listen(pod(name), GROUP)))
  const [relay1] = await startRelays(lab())
  await expectReceivers(lab(), 'host1', GROUP, ['10.244.2.0/24'])
  expect(await bridgeOf('host1')).toEqual(bridge)
  expect(relay1!.text).toContain('ingress network policies do not stop multicast')

  const sizes = [100, 1422, 20_000]
  await send(pod('pod1.1'), GROUP, ...sizes.map((bytes) => ({ text: 'hello', bytes })))
  const lines = sizes.map((bytes) => `10.244.1.2 ${bytes} hello`)
  for (const { heard } of listeners) await expect.poll(heard, WAIT).toEqual(lines)
  await expectReceivers(lab(), 'host3', GROUP, ['10.244.1.0/24', '10.244.2.0/24'])
  await send(pod('pod3.1'), GROUP, { text: 'local', ttl: 0 }, { text: 'back' })
  for (const { heard } of listeners) await expect.poll(heard, WAIT).toEqual([...lines, '10.244.3.2 100 back'])

  expect(await outputOn(lab(), 'host1', ...flannelette('multicast', 'list'))).toMatch(
    /^GROUP +HOSTS THAT LISTEN\n239\.255\.0\.1 +this host, \S+\n\nPeers with a relay: \S+, \S+\n$/,
  )
  const second = await lab().exec('host1', flannelette('multicast'))
  expect(second).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('already runs on this host') })

  // A killed relay leaves no port behind, and the pods of its host still hear each other.
  await relay1!.stop('SIGKILL')
  expect(await outputOn(lab(), 'host1', 'ip', 'link', 'show')).not.toContain('mcast')
  expect(await bridgeOf('host1')).toEqual(bridge)
  await send(pod('pod1.1'), GROUP, { text: 'alone' })
  await expect.poll(() => listeners[0]!.heard().at(-1), WAIT).toBe('10.244.1.2 100 alone')
})

test('a program of the host keeps hearing its pods after the bridge has forgotten its group', async () => {
  const group = '239.7.7.7'
  const setMembership = (centiseconds: string) =>
    void ipOn(lab(), 'host3', 'link', 'set', 'cni0', 'type', 'bridge', 'mcast_membership_interval', centiseconds)
  setMembership('500')
  onTestFinished(() => setMembership('26000'))
  ipOn(lab(), 'host3', 'route', 'add', group, 'dev', 'cni0')
  const { heard } = await listen(pod('host3'), group)
  const snooped = () => outputOn(lab(), 'host3', 'bridge', 'mdb', 'show')
  await expect.poll(snooped, WAIT).toContain(group)
  await listen(pod('pod3.2'), GROUP)
  const [relay] = await startRelays(lab(), ['host3'])
  await expect.poll(async () => (await reportOf(lab(), 'host3')).groups, WAIT).not.toEqual([])
  await expect.poll(snooped, WAIT).not.toContain(group)

  await send(pod('pod3.1'), group, { text: 'during' })
  await relay!.stop()
  await send(pod('pod3.1'), group, { text: 'after' })
  await expect.poll(heard, WAIT).toEqual(['10.244.3.2 100 during', '10.244.3.2 100 after'])
})

test('two bridges on one cable make one duplicate, and no storm', async () => {
  ipOn(
    lab(),
    'host1',
    ...'link add cable mtu 1450 master cni0 up type veth peer name cable mtu 1450 netns'.split(' '),
    pod('host2'),
  )
  onTestFinished(() => void ipOn(lab(), 'host1', 'link', 'delete', 'cable'))
  ipOn(lab(), 'host2', 'link', 'set', 'cable', 'master', 'cni0', 'up')
  // The kernel may take a second to tell a bridge that its port has a carrier, and the port drops frames until then.
  for (const host of ['host1', 'host2']) {
    const port = () => outputOn(lab(), host, 'bridge', 'link', 'show', 'dev', 'cable')
    await expect.poll(port, WAIT).toContain('state forwarding')
  }
  // Bridges flood a link-local group to all ports.
  const group = '224.0.0.251'
  const { heard } = await listen(pod('pod2.1'), group)
  await startRelays(lab(), ['host1', 'host2'])
  await expectReceivers(lab(), 'host1', group, ['10.244.2.0/24'])
  for (const text of ['first', 'second']) {
    await send(pod('pod1.1'), group, { text, ttl: 255 })
    await expect.poll(() => heard().filter((line) => line.endsWith(text)).length, WAIT).toBeGreaterThanOrEqual(2)
  }
  // The report takes long enough for a loop to make hundreds of copies.
  expect((await reportOf(lab(), 'host1')).counters.failed).toBe(0)
  expect(heard().map((line) => line.split(' ')[2])).toEqual(['first', 'first', 'second', 'second'])
})
