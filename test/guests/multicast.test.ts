// Multicast on a kernel without vxlan: between a pod of the guest and a pod behind the kernel VTEP outside.
import { writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { loadModules } from '../support/guests/guest.ts'
import { guestHost, OUTSIDE_OVERLAY, SUBNET_FILE } from '../support/guests/guest-without-vxlan.ts'
import { bootedHost } from '../support/guests/guest-without-vxlan-tests.ts'
import { GUEST_LIMIT_MS } from '../support/guests/machine-process.ts'
import { mustRunIn, type Place } from '../support/guests/place.ts'
import { ownNamespace } from '../support/host/own-namespace.ts'
import { temporaryDirectory } from '../support/host/temporary-directory.ts'
import { flannelette } from '../support/lab/daemon-under-test.ts'

const MEMBER = [process.execPath, fileURLToPath(new URL('../support/multicast/group-member.mjs', import.meta.url))]
const GROUP = '239.255.0.1'
const PATIENCE = { timeout: GUEST_LIMIT_MS, interval: 500 }

const host = guestHost()

test('a datagram in fragments crosses in each direction', async (context) => {
  const { guest, overlay } = bootedHost(host, context)
  await loadModules(guest, 'bridge', 'veth')
  await mustRunIn(guest, ['ip', 'netns', 'add', 'pod'])
  const outsideFile = `${temporaryDirectory()}/subnet.env`
  writeFileSync(outsideFile, `FLANNEL_NETWORK=10.244.0.0/16\nFLANNEL_SUBNET=${OUTSIDE_OVERLAY}/24\nFLANNEL_MTU=1450\n`)
  const pods = [
    await startPod(guest, 'pod', overlay, SUBNET_FILE),
    await startPod(guest.outside, ownNamespace(), OUTSIDE_OVERLAY, outsideFile),
  ]
  for (const [sender, receiver] of [pods, pods.toReversed()]) {
    const sendAndListen = async () => {
      await sender!.send()
      return receiver!.listener.output.stdout
    }
    await expect.poll(sendAndListen, PATIENCE).toContain(`${sender!.address} 3000 hello`)
  }
})

/** Starts a relay, and a listener in a pod on a new bridge. */
async function startPod(place: Place, netns: string, overlay: string, subnetFile: string) {
  const [gateway, address] = [1, 2].map((last) => overlay.replace(/0$/, String(last)))
  const script = `
    ip link add cni0 up type bridge
    ip address add ${gateway}/24 dev cni0
    ip link add pod mtu 1450 master cni0 up type veth peer name eth0 mtu 1450 netns ${netns}
    ip -n ${netns} address add ${address}/24 dev eth0
    ip -n ${netns} link set eth0 up
    ip -n ${netns} route add default via ${gateway}`
  await mustRunIn(place, ['sh', '-ec', script])
  const member = ['ip', 'netns', 'exec', netns, ...MEMBER]
  const listener = place.start([...member, 'listen', GROUP])
  const relay = place.start(flannelette('multicast', '--subnet-file', subnetFile))
  onTestFinished(async () => {
    for (const program of [listener, relay]) program.kill()
    await Promise.all([listener.ended, relay.ended])
  })
  await expect.poll(() => relay.output.stderr, PATIENCE).toContain('relaying for the pods on cni0')
  return { address, listener, send: () => mustRunIn(place, [...member, 'send', GROUP, '1', '3000', 'hello']) }
}
