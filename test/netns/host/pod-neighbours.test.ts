// The neighbour entries for a pod that was replaced. test/long/package/replaced-container.long.test.ts has real engines.
import { expect, onTestFinished, test } from 'vitest'
import { parseIpPrefix } from '../../../dataplane/index.ts'
import { silentLog } from '../../../src/base/log.ts'
import { PodNeighbours, PROBE_ROUNDS } from '../../../src/daemon/node/pods/pod-neighbours.ts'
import { execIn, ip, ownNamespace } from '../../support/host/own-namespace.ts'

const OLD_MAC = '02:00:00:00:00:99'
const range = parseIpPrefix('10.244.77.128/25')!
const run = (words: string) => ip(...words.split(' '))

function addBridge(bridge: string): void {
  run(`link add ${bridge} address 02:00:00:00:00:01 up type bridge`)
  onTestFinished(() => void run(`link delete ${bridge}`))
}

function addPod(bridge: string, number: number): string {
  const pod = ownNamespace()
  run(
    `link add ${bridge}-${number} master ${bridge} up type veth peer name eth0 address 02:00:00:00:01:0${number} netns ${pod}`,
  )
  run(`-n ${pod} address add 10.244.77.13${number}/25 dev eth0`)
  run(`-n ${pod} link set eth0 up`)
  return pod
}

test('the host forgets only the learned entries whose MAC has left the bridge', async () => {
  const bridge = 'gone-pods'
  addBridge(bridge)
  // Up to a second after a bridge has come up without a carrier, the kernel itself forgets the learned entries.
  addPod(bridge, 9)
  await expect.poll(() => run(`link show ${bridge}`)).toContain('state UP')
  for (const entry of [
    '10.244.77.130 lladdr 02:00:00:00:00:01 nud reachable',
    `10.244.77.131 lladdr ${OLD_MAC} nud reachable`,
    `10.244.77.132 lladdr ${OLD_MAC} nud stale`,
    `10.244.77.133 lladdr ${OLD_MAC} nud permanent`,
    `fd00::3 lladdr ${OLD_MAC} nud reachable`,
  ]) {
    run(`neighbour add ${entry} dev ${bridge}`)
  }
  expect(await new PodNeighbours(silentLog).check([bridge], [{ bridge, range }])).toBe('in-sync')
  const left: { dst: string }[] = JSON.parse(run(`-json neighbour show dev ${bridge}`))
  expect(left.map(({ dst }) => dst).sort()).toEqual(['10.244.77.130', '10.244.77.133'])
})

test('a pod on a bridge of Podman learns the MAC of a new pod, and the probes end', async () => {
  const bridge = 'podman77'
  addBridge(bridge)
  const client = addPod(bridge, 1)
  addPod(bridge, 2)
  await expect.poll(() => execIn(client, 'sh', '-c', 'ping -c1 -W1 10.244.77.132 || true')).toContain(' 1 received')
  execIn(client, 'sh', '-c', 'echo 0 >/proc/sys/net/ipv4/neigh/eth0/locktime')
  run(`-n ${client} neighbour replace 10.244.77.132 lladdr ${OLD_MAC} nud reachable dev eth0`)

  const neighbours = new PodNeighbours(silentLog)
  const results = []
  for (let round = 0; round < PROBE_ROUNDS.count; round++)
    results.push(await neighbours.check([bridge], [{ bridge, range }]))
  expect(results.indexOf('in-sync')).toBe(PROBE_ROUNDS.count - 1)
  await expect.poll(() => run(`-n ${client} neighbour show 10.244.77.132`)).toContain('02:00:00:00:01:02')
})
