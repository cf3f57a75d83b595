// The node of a site: its addresses, its daemon and its card. It is a network namespace, or a QEMU guest whose links are bridged
// to that namespace. The guest has Debian's kernel, for a machine whose own kernel lacks a qdisc such as fq_codel.
import { setTimeout as pause } from 'node:timers/promises'
import { endingWithParent } from '../../src/host/command.ts'
import { Guest, guestObstacle, loadModules } from '../../test/support/guests/guest.ts'
import { mustRunIn, type Place, type RunningProgram, startInNamespace } from '../../test/support/guests/place.ts'
import { bridgeToTap } from '../../test/support/guests/qemu.ts'
import { readUsage } from '../usage.ts'
import { macOf, NODE_ADDRESS, PEERS_MAC, subnetOf, underlayOf } from './addresses.ts'

const GUEST_MODULES = ['vxlan', 'sch_htb', 'sch_fq_codel', 'sch_fq', 'sch_cake']
const ADDRESSES = { eth0: `${NODE_ADDRESS}/24`, eth1: '10.244.1.1/24' }
const START_LIMIT_MS = 300_000

export interface Contestant {
  readonly name: string
  /** The program of a build, and flags for its daemon. */
  readonly main: string
  readonly flags: readonly string[]
  readonly isInGuest: boolean
}

export class CardNode {
  readonly #contestant: Contestant
  readonly #namespace: string
  #guest: Guest | null = null
  #directory: string | null = null
  #daemon: RunningProgram | null = null

  /** The namespace has the link `eth0` to the peers, and `eth1` to the pod. */
  constructor(contestant: Contestant, namespace: string) {
    this.#contestant = contestant
    this.#namespace = namespace
  }

  get #place(): Place {
    return this.#guest ?? { start: (argv) => startInNamespace(this.#namespace, argv) }
  }

  /** Returns the MAC of the node's VTEP. Call {@link stop} afterwards, even if this fails. */
  async start(peers: readonly number[]): Promise<string> {
    if (this.#contestant.isInGuest) await this.#boot()
    else
      for (const [link, address] of Object.entries(ADDRESSES))
        await this.#shell(`ip address add ${address} dev ${link}`)
    // The kernel's table of neighbours is small, and all namespaces share it. Permanent entries do not count.
    const neighbours = peers.map((peer) => `neigh add ${underlayOf(peer)} lladdr ${PEERS_MAC} dev eth0 nud permanent`)
    await this.#shell(`ip -batch - <<END\n${neighbours.join('\n')}\nEND`)
    const directory = (await this.#shell('mktemp -d')).trim()
    this.#directory = directory
    await this.#writeStore(directory, peers)
    await this.#startDaemon(directory)
    const lease = await this.#shell(`head -n 1 ${directory}/store/subnets/10.244.1.0-24`)
    return JSON.parse(lease).BackendData.VtepMAC
  }

  async stop(): Promise<void> {
    this.#daemon?.kill()
    await this.#daemon?.ended
    if (this.#directory !== null) await this.#shell(`rm -r ${this.#directory}`)
    await this.#guest?.stop()
  }

  async limitCard(megabits: number, qdisc: string): Promise<void> {
    await this.#shell(`tc qdisc add dev eth0 root handle 1: htb default 1
      tc class add dev eth0 parent 1: classid 1:1 htb rate ${megabits}mbit quantum 1514
      tc qdisc add dev eth0 parent 1:1 ${qdisc}`)
  }

  async freeCard(): Promise<void> {
    await this.#shell('tc qdisc delete dev eth0 root')
  }

  /** Returns the card's queue and the daemon's CPU time, or `null` in a guest, where a reading would disturb the load. */
  async read(): Promise<{ queuedBytes: number; cpuMs: number } | null> {
    if (this.#guest !== null) return null
    const [root] = JSON.parse(await this.#shell('tc -s -j qdisc show dev eth0')) as [{ backlog: number }]
    return { queuedBytes: root.backlog, cpuMs: readUsage(Number(this.#daemon!.output.stdout)).cpuMs }
  }

  #shell(script: string): Promise<string> {
    return mustRunIn(this.#place, ['bash', '-ec', script])
  }

  async #boot(): Promise<void> {
    const obstacle = guestObstacle()
    if (obstacle !== null) throw new Error(`cannot boot a guest: ${obstacle}`)
    const namespace = this.#namespace
    const links = Object.entries(ADDRESSES).map(([link, address]) => ({ tap: bridgeToTap(namespace, link), address }))
    this.#guest = await Guest.boot({ namespace, links, devices: ['-smp', '2'] })
    await loadModules(this.#guest, ...GUEST_MODULES)
  }

  async #writeStore(directory: string, peers: readonly number[]): Promise<void> {
    const leases = peers.map((peer) => {
      const lease = { PublicIP: underlayOf(peer), BackendType: 'vxlan', BackendData: { VNI: 1, VtepMAC: macOf(peer) } }
      return `echo '${JSON.stringify(lease)}' >store/subnets/${subnetOf(peer)}-24`
    })
    await this.#shell(`cd ${directory}
      mkdir -p store/subnets
      echo '{"Network":"10.244.0.0/16","Backend":{"Type":"vxlan"}}' >store/config
      printf 'FLANNEL_NETWORK=10.244.0.0/16\\nFLANNEL_SUBNET=10.244.1.1/24\\n' >subnet.env
      ${leases.join('\n')}`)
  }

  /** The daemon's output is its process ID. All peers respond from one address, so it must not check sources. */
  async #startDaemon(directory: string): Promise<void> {
    const { name, main, flags } = this.#contestant
    const files = [
      `--store=file:${directory}/store`,
      `--state-dir=${directory}/state`,
      `--subnet-file=${directory}/subnet.env`,
    ]
    const settings = ['--iface=eth0', '--iptables-forward-rules=false', '--source-check=off', '--log-format=json']
    const daemon = [process.execPath, main, 'run', ...files, ...settings, ...flags]
    this.#daemon = this.#place.start(endingWithParent(['sh', '-c', 'echo $$; exec "$@"', 'sh', ...daemon]))
    const { output } = this.#daemon
    const limitMs = performance.now() + START_LIMIT_MS
    while (!output.stderr.includes('"event":"ready"')) {
      if (output.exitCode !== null || performance.now() > limitMs)
        throw new Error(`${name} has not started: ${output.stderr}`)
      await pause(200)
    }
  }
}
