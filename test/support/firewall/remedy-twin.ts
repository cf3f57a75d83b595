// Runs the printed remedies on a real kernel, and compares real packets before and after: those of the overlay must pass,
// and all others must keep their fate.
import { expect } from 'vitest'
import { parseIpPrefix } from '../../../dataplane/index.ts'
import type { IpFamily } from '../../../src/base/ip-family.ts'
import { attempt } from '../../../src/host/command.ts'
import { findDropCauses } from '../../../src/host/firewall/remedy/drop-causes.ts'
import { readRuleset } from '../../../src/host/firewall/verdict/read-ruleset.ts'
import { type Flow, podFlows, tunnelFlows } from '../../../src/host/flows.ts'
import type { DescribedPacket } from '../../../src/host/packet.ts'
import { firewallFindings } from '../../../src/tools/doctor/flow-findings.ts'
import { commandsOfSteps } from '../commands/remedy-steps.ts'
import { seededRandom } from '../wire/seeded-random.ts'
import { ADDRESSES, FirewallHost, type Links, type RuleFile } from './firewall-host.ts'
import { RandomRules } from './random-rules.ts'
import { CLOSED_PORT, dockerRules, k3sRules, OTHER_BRIDGE, routerRules, type Site } from './typical-rules.ts'

const TYPICAL = { router: routerRules, Docker: dockerRules, k3s: k3sRules }
export type Shape = 'random' | keyof typeof TYPICAL

const NETWORKS = { ipv4: '10.244.0.0/16', ipv6: 'fd00:10:244::/48' }
const OUTSIDE = {
  ipv4: { wan0: '198.51.100.', [OTHER_BRIDGE]: '172.18.0.' },
  ipv6: { wan0: '2001:db8:ff::', [OTHER_BRIDGE]: 'fd00:172:18::' },
}

const NO_COUNTS = {
  sets: 0,
  setsWithRemedy: 0,
  remedies: 0,
  /** Packets of the overlay that were lost before the remedies and arrive after them. */
  restored: 0,
  /** Packets of the overlay that stay lost, by a rule that is reported as intended. */
  leftOnPurpose: 0,
  outsideProbes: 0,
  outsideProbesLost: 0,
}

export type TwinCounts = typeof NO_COUNTS

/** Tests the remedies for `count` rule sets, at most 2,000, on a new host. */
export async function compareRemedies(
  shape: Shape,
  family: IpFamily,
  count: number,
  seed: number,
): Promise<TwinCounts> {
  const random = seededRandom(seed)
  const twin = await Twin.enter(family, shape === 'Docker' ? 'docker0' : 'cni0')
  const site: Site = { ...twin.site, pick: (...values) => values[Math.floor(random() * values.length)]! }
  const rules = new RandomRules(random, family, true)
  for (let set = 0; set < count; set++) {
    await twin.compare(shape === 'random' ? rules.files() : TYPICAL[shape](site), shape === 'k3s' || shape === 'Docker')
  }
  return twin.counts
}

class Twin {
  readonly site: Omit<Site, 'pick'>
  readonly counts = { ...NO_COUNTS }
  readonly #host: FirewallHost
  readonly #bridge: string
  /** The flows that doctor judges, by its check. */
  readonly #checks: readonly Flow[][]
  #port = 33_000

  private constructor(host: FirewallHost, family: IpFamily, addresses: Site['addresses'], bridge: string) {
    this.#host = host
    this.#bridge = bridge
    this.site = { family, addresses, network: NETWORKS[family] }
    const subnetOn = (device: string) => parseIpPrefix(`${addresses[device]}0/${family === 'ipv4' ? 24 : 64}`)!
    const peer = `${addresses.eth0}2`
    const pods = { family, network: parseIpPrefix(NETWORKS[family])!, subnet: subnetOn(bridge), bridge }
    this.#checks = [
      tunnelFlows({
        sender: { encapsulation: 'vxlan', port: 8472, isUserspace: false },
        family,
        local: `${addresses.eth0}1`,
        peer,
        underlayInterface: 'eth0',
      }),
      podFlows(pods, { device: 'flannel.1', gateway: null }, { peer, subnet: subnetOn('flannel.1') }).filter(
        ({ packet }) => packet.direction === 'forward',
      ),
    ]
  }

  static async enter(family: IpFamily, bridge: string): Promise<Twin> {
    const linksOf = (one: IpFamily) => {
      const { cni0, ...others } = ADDRESSES[one]
      return { ...others, ...OUTSIDE[one], [bridge]: cni0 }
    }
    const links: Links = { ipv4: linksOf('ipv4'), ipv6: linksOf('ipv6') }
    const twin = new Twin(await FirewallHost.enter(links), family, links[family], bridge)
    // Without rules every probe arrives, so that none is lost for another reason.
    const lost = () =>
      twin
        .#send([...twin.#overlayPackets(), ...twin.#outsideProbes()])()
        .filter((one) => !one)
    await expect.poll(lost).toEqual([])
    return twin
  }

  /** @param hasPolicy true if a rule closes {@link CLOSED_PORT} on purpose */
  async compare(files: readonly RuleFile[], hasPolicy: boolean): Promise<void> {
    await this.#host.load(files)
    const probes = [...this.#outsideProbes(), ...(hasPolicy ? [this.#toClosedPort()] : [])]
    const packets = this.#overlayPackets()
    const probesBefore = this.#send(probes)
    const packetsBefore = this.#send(packets)
    const ruleset = await readRuleset()
    const findings = this.#checks.flatMap((flows) => firewallFindings(flows, ruleset))
    // The remedy of a warning first tests the rule with a command of flannelette.
    const commands = findings
      .filter(({ severity }) => severity !== 'note')
      .flatMap((finding) => {
        const opening = commandsOfSteps(finding).filter((line) => !line.startsWith('flannelette '))
        expect(opening, finding.message).not.toEqual([])
        return opening
      })
    const message = [
      ...files.map(({ program, text }) => `# ${program}\n${text}`),
      JSON.stringify(findings, null, 1),
    ].join('\n')
    const before = probesBefore()
    const arrivedBefore = packetsBefore()
    if (commands.length > 0) {
      const { stderr } = await attempt(['sh', '-c', commands.join('\n')])
      expect(stderr.replace(/.*Chain already exists.*\n/g, ''), message).toBe('')
    }

    const intended = this.#checks
      .flatMap((flows) => findDropCauses(flows, ruleset))
      .flatMap(({ kind, flows }) => (kind === 'intended' && !hasPolicy ? flows : []))
    const isExcused = (packet: DescribedPacket) =>
      intended.some((flow) => flow.packet.protocol === packet.protocol && flow.packet.source === packet.source)
    const arrived = this.#send(packets)
    await this.#expect(() => packets.filter((packet, index) => !arrived()[index] && !isExcused(packet)), message)
    await this.#expectReplies(
      packets.filter((packet) => packet.protocol === 'udp' && intended.length === 0),
      message,
    )
    const after = this.#send(probes)
    await this.#expect(() => {
      const fates = after()
      return probes.filter((_, index) => fates[index] !== before[index])
    }, message)

    const { counts } = this
    counts.sets++
    counts.setsWithRemedy += Number(commands.length > 0)
    counts.remedies += commands.length
    counts.restored += arrived().filter((has, index) => has && !arrivedBefore[index]).length
    counts.leftOnPurpose += arrived().filter((has) => !has).length
    counts.outsideProbes += probes.length
    counts.outsideProbesLost += before.filter((has) => !has).length
  }

  /** The kernel mostly delivers a packet before its sender continues, and polling takes time. */
  async #expect(wrongPackets: () => DescribedPacket[], message: string): Promise<void> {
    if (wrongPackets().length > 0) await expect.poll(wrongPackets, { message }).toEqual([])
  }

  async #expectReplies(packets: readonly DescribedPacket[], message: string): Promise<void> {
    for (const packet of packets.filter(({ direction }) => direction === 'forward')) {
      const request = { ...packet, sourcePort: this.#port++ }
      // The reply to a masqueraded packet goes to the host.
      if (this.#host.send(request)() !== 'arrived') continue
      const reply = this.#between(packet.outputDevice!, packet.inputDevice, {
        sourcePort: request.destinationPort,
        destinationPort: request.sourcePort,
      })
      const fate = this.#host.send(reply)
      await this.#expect(() => (fate() === 'lost' ? [reply] : []), message)
    }
  }

  /** Sends each packet as a new connection. The returned function reports which have arrived so far. */
  #send(packets: readonly DescribedPacket[]): () => boolean[] {
    const devices = [undefined, ...Object.keys(this.site.addresses)]
    const first = this.#port
    this.#port = first > 60_000 ? 33_000 : first + devices.length
    const fates = packets.map((packet) =>
      this.#host.send({ ...packet, sourcePort: first + devices.indexOf(packet.inputDevice) }),
    )
    return () => fates.map((fate) => fate() !== 'lost')
  }

  #overlayPackets(): DescribedPacket[] {
    const first = this.#checks.flat().filter(({ packet }) => packet.state === 'new' && packet.sourcePort !== 60_999)
    return first.map(({ packet }) => packet)
  }

  /** Neighbours without a lease send to pods, a container and the host, also with the addresses of pods and of the peer. */
  #outsideProbes(): DescribedPacket[] {
    const { addresses } = this.site
    const pods = [`${addresses[this.#bridge]}5`, `${addresses['flannel.1']}5`]
    return ['eth0', 'wan0', OTHER_BRIDGE].flatMap((from) => {
      const sources = [`${addresses[from]}9`, ...pods, ...(from === 'eth0' ? [] : [`${addresses.eth0}2`])]
      const targets = [
        ...[this.#bridge, 'flannel.1', OTHER_BRIDGE].filter((to) => to !== from).map((to) => this.#between(from, to)),
        ...['eth0', this.#bridge].map((link) => this.#between(from, undefined, { destination: `${addresses[link]}1` })),
      ]
      return targets.flatMap((target) =>
        sources.flatMap((source): DescribedPacket[] => [
          { ...target, source },
          { ...target, source, protocol: 'tcp', destinationPort: 22 },
        ]),
      )
    })
  }

  #toClosedPort(): DescribedPacket {
    return this.#between('flannel.1', this.#bridge, { protocol: 'tcp', destinationPort: CLOSED_PORT })
  }

  /** Returns UDP to port 8472 from one neighbour to another, or to the host, with differences. */
  #between(
    inputDevice: string,
    outputDevice: string | undefined,
    more: Partial<DescribedPacket> = {},
  ): DescribedPacket {
    const { family, addresses } = this.site
    return {
      family,
      direction: outputDevice === undefined ? 'input' : 'forward',
      protocol: 'udp',
      state: 'new',
      source: `${addresses[inputDevice]}2`,
      destination: outputDevice && `${addresses[outputDevice]}2`,
      destinationPort: 8472,
      inputDevice,
      outputDevice,
      ...more,
    }
  }
}
