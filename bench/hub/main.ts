// `npm run bench:part -- hub`: one TCP stream through a WireGuard hub against a direct one, in a lab of three hosts.
import { addSbinToPath } from '../../src/host/search-path.ts'
import { Lab } from '../../src/learn/lab/lab.ts'
import { LAB_DEFAULTS, planLab } from '../../src/learn/lab/plan.ts'
import { hubNameOf } from '../../src/model/status/hub.ts'
import { median } from '../median.ts'
import { ROUNDS, summary } from '../rounds.ts'

const OPTIONS = { name: 'hubbench', hosts: 3, pods: 1, backend: 'wireguard', underlay: 'wire' } as const
const SECONDS = 5
/** Each unanswered ping takes 4 s. */
const MAX_PINGS = 20

/** Removes the direct path between host1 and host2. A session would outlast it by minutes, so their devices are replaced. */
async function separate(lab: Lab): Promise<void> {
  for (const [name, other] of [
    ['host1', 'host2'],
    ['host2', 'host1'],
  ] as const) {
    const rule = `ip saddr ${lab.host(other).underlayAddress} drop`
    await lab.exec(name, ['nft', `table ip apart { chain in { type filter hook input priority 0; ${rule}; }; }`])
  }
  for (const name of ['host1', 'host2']) await lab.exec(name, ['ip', 'link', 'delete', 'flannel-wg'])
}

async function awaitPathThroughHub(lab: Lab, from: string, to: string): Promise<void> {
  for (let pings = 0; pings < MAX_PINGS; pings++) {
    const { received } = await lab.ping(from, to, { count: 20 })
    if (received > 0 && lab.host('host1').status?.peers.some((peer) => hubNameOf(peer) !== undefined)) return
  }
  throw new Error(`${from} does not reach ${to} through the hub`)
}

async function measure(lab: Lab): Promise<void> {
  const [sender, behindHub, onHub] = lab.pods.map(({ name }) => name) as [string, string, string]
  await separate(lab)
  await awaitPathThroughHub(lab, sender, behindHub)
  const gigabitsTo = async (pod: string) => (await lab.iperf(sender, pod, { seconds: SECONDS })).bitsPerSecond / 1e9
  const direct: number[] = []
  const throughHub: number[] = []
  for (let round = 0; round < ROUNDS; round++) {
    direct.push(await gigabitsTo(onHub))
    throughHub.push(await gigabitsTo(behindHub))
  }
  console.log(`WireGuard of ${lab.host('host1').status?.wireguard?.program ?? 'the kernel'}, Gbit/s`)
  console.log(`direct: ${summary(direct)}\nthrough the hub: ${summary(throughHub)}`)
  console.log(`ratio of the medians: ${(median(throughHub) / median(direct)).toFixed(2)}`)
}

addSbinToPath()
const hub = planLab({ ...LAB_DEFAULTS, ...OPTIONS }).hosts[2]!
const lab = await Lab.up({ ...OPTIONS, backendKeys: { Hub: hub.underlayAddress } })
try {
  await measure(lab)
} finally {
  await lab.down()
}
