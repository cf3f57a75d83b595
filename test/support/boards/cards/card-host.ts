// A guest with many network cards, a daemon and a pod, and two peers outside. The guest's address moves from device to
// device, and the daemon follows it without a restart. As the referee, the kernel's VXLAN leads to the same pod.
//
//   guest           192.0.2.11   the daemon, with the pod at 10.244.1.2; the referee, with the pod at 10.99.1.2
//   kernel peer     192.0.2.12   a kernel VTEP at 10.244.2.0; the other end of the referee at 10.99.2.0
//   userspace peer  192.0.2.13   a second daemon at 10.244.3.0
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, type TestContext, vi } from 'vitest'
import { isInstalled } from '../../../../src/host/command.ts'
import type { DaemonStatus } from '../../../../src/model/status/daemon-status.ts'
import { flannelValue, plainPeerOf } from '../../etcd/etcd-network.ts'
import { Guest, guestObstacle, KERNEL_TREE } from '../../guests/guest.ts'
import { GUEST_LIMIT_MS } from '../../guests/machine-process.ts'
import { mustRunIn, type RunningProgram, startInNamespace } from '../../guests/place.ts'
import { ip } from '../../host/own-namespace.ts'
import { CONFIG, daemonArguments, enableForwarding, writeConfig } from '../../lab/daemon-under-test.ts'
import { makePlainVtep, type PlainVtep, setPlainPeer } from '../../lab/plain-vtep.ts'
import { ROOT } from '../../rules/source-tree.ts'
import { CARD_MODULES, CARD_NAMES, cableCards, namingScript, SWITCH, tellMonitor } from './hardware.ts'

const KERNEL_WITH_CARDS = `${KERNEL_TREE}-with-cards`
const POD_PROGRAM = join(ROOT, 'test/support/guests/pod-traffic.mjs')

export const GUEST_ADDRESS = '192.0.2.11'
const QEMU_NAMESPACE = `flx-cards-${process.pid}`
const KERNEL_PEER = { namespace: `${QEMU_NAMESPACE}-kernel`, address: '192.0.2.12' }
const USERSPACE_PEER = { namespace: `${QEMU_NAMESPACE}-userspace`, address: '192.0.2.13' }
const PEERS = [KERNEL_PEER, USERSPACE_PEER]
const KERNEL_VTEP: PlainVtep = {
  namespace: KERNEL_PEER.namespace,
  underlayAddress: KERNEL_PEER.address,
  overlayAddress: '10.244.2.0',
  mac: '02:00:00:00:00:02',
}

/** A tunnel between a peer and the guest's pod. */
export interface Path {
  readonly name: string
  /** The namespace of the peer. */
  readonly namespace: string
  readonly peerAddress: string
  readonly podAddress: string
}

export const REFEREE: Path = {
  name: "the kernel's VXLAN",
  namespace: KERNEL_PEER.namespace,
  peerAddress: '10.99.2.0',
  podAddress: '10.99.1.2',
}
export const TO_KERNEL_PEER: Path = {
  name: 'the daemon with a kernel peer',
  namespace: KERNEL_PEER.namespace,
  peerAddress: KERNEL_VTEP.overlayAddress,
  podAddress: '10.244.1.2',
}
export const TO_USERSPACE_PEER: Path = {
  name: 'the daemon with a userspace peer',
  namespace: USERSPACE_PEER.namespace,
  peerAddress: '10.244.3.0',
  podAddress: '10.244.1.2',
}

/** This guest loads modules on demand, and has the default qdisc that systemd sets. */
const PREPARE_GUEST = `
  printf '#!/bin/sh\\nexec /sbin/modprobe --dirname ${KERNEL_WITH_CARDS} --config /dev/null "$@"\\n' >/run/modprobe
  chmod +x /run/modprobe
  echo /run/modprobe >/proc/sys/kernel/modprobe
  echo fq_codel >/proc/sys/net/core/default_qdisc
  /run/modprobe --all ${CARD_MODULES.join(' ')}
  ${CARD_NAMES.map(namingScript).join('\n')}

  ip netns add gateway
  ip link set downlink netns gateway
  ip link set uplink netns gateway
  ip netns exec gateway sysctl -q net.ipv4.ip_forward=1 net.ipv4.conf.all.proxy_arp=1

  ip netns add pod
  ip link add cni0 mtu 1450 up type veth peer name eth0 mtu 1450 netns pod
  ip -n pod link set eth0 up
  for network in 10.244 10.99; do
    ip address add $network.1.1/24 dev cni0
    ip -n pod address add $network.1.2/24 dev eth0
    ip -n pod route add $network.0.0/16 via $network.1.1 src $network.1.2
  done`

function refereeCommands(own: number, other: number, otherAddress: string): string[] {
  return [
    `link add referee mtu 1450 up type vxlan id 2 dstport 4789 remote ${otherAddress} udpcsum nolearning`,
    `address add 10.99.${own}.0/32 dev referee`,
    `route add 10.99.${other}.0/24 via 10.99.${other}.0 dev referee onlink`,
  ]
}

function daemonFilesIn(directory: string) {
  return { store: `${directory}/store`, stateDirectory: `${directory}/state`, subnetFile: `${directory}/subnet.env` }
}

/** A daemon leases the subnet that it finds in its subnet file. */
function subnetFileText(subnet: number): string {
  return `FLANNEL_NETWORK=${CONFIG.Network}\nFLANNEL_SUBNET=10.244.${subnet}.1/24\n`
}

const leaseKey = (subnet: number) => `subnets/10.244.${subnet}.0-24`
const GUEST_FILES = daemonFilesIn('/run')

/** Boots one host for the tests of a file. The returned function skips its test on a machine that cannot boot the guest. */
export function sharedCardHost(): (context: TestContext) => CardHost {
  const missingIw = isInstalled('iw') ? null : 'iw is missing; npm run test:boards installs it'
  const obstacle = guestObstacle(KERNEL_WITH_CARDS, 'test:boards') ?? missingIw
  let host: CardHost | undefined
  beforeAll(async () => {
    if (obstacle !== null) return
    host = new CardHost()
    await host.start()
  }, 4 * GUEST_LIMIT_MS)
  afterEach(({ task }) => {
    if (task.result?.state === 'fail') console.log(host?.recentOutput)
  })
  afterAll(() => host?.stop())
  return (context) => host ?? context.skip(obstacle!)
}

export class CardHost {
  readonly #directory = mkdtempSync(join(tmpdir(), 'flx-cards-'))
  readonly #monitorSocket = join(this.#directory, 'monitor')
  readonly #peerFiles = daemonFilesIn(this.#directory)
  readonly #namespaces: string[] = []
  #guest: Guest | undefined
  #daemon: RunningProgram | undefined
  #peerDaemon: RunningProgram | undefined

  /** Call `stop` afterwards, even if this fails. */
  async start(): Promise<void> {
    this.#addNamespace(QEMU_NAMESPACE)
    const devices = [...cableCards(QEMU_NAMESPACE), '-monitor', `unix:${this.#monitorSocket},server,nowait`]
    await this.#startPeers()
    const hardware = { kernelTree: KERNEL_WITH_CARDS, memoryMebibytes: 1536, devices }
    this.#guest = await Guest.boot({ namespace: QEMU_NAMESPACE, links: [], ...hardware })
    await this.shell(PREPARE_GUEST)
    await this.shell(`ip -batch - <<END\n${refereeCommands(1, 2, KERNEL_PEER.address).join('\n')}\nEND`)
    await printed(this.startInPod('echo'), 'listening')
    await this.moveAddressTo('virtio')
    await this.#startDaemon()
    await this.shell('ip link set virtio down')
  }

  async stop(): Promise<void> {
    await this.#guest?.stop()
    this.#peerDaemon?.kill()
    await this.#peerDaemon?.ended
    for (const namespace of this.#namespaces) ip('netns', 'delete', namespace)
    rmSync(this.#directory, { recursive: true })
  }

  /** The last lines of the guest's console and of its daemon's log. */
  get recentOutput(): string {
    const texts = [this.#guest?.console ?? '', this.#daemon?.output.stderr ?? '']
    return texts.flatMap((text) => text.split('\n').slice(-12)).join('\n')
  }

  /** The events that the guest's daemon has logged so far. */
  get loggedEvents(): string[] {
    return this.#daemon!.output.stderr.match(/(?<="event":")[\w-]+(?=")/g) ?? []
  }

  /** Runs a script in the guest, and returns its output. @throws Error if one of its commands fails */
  shell(script: string): Promise<string> {
    return mustRunIn(this.#guest!, ['bash', '-ec', script])
  }

  monitor(command: string): Promise<void> {
    return tellMonitor(this.#monitorSocket, command)
  }

  /** Starts pod-traffic.mjs with these arguments. */
  startInPod(...args: string[]): RunningProgram {
    return this.#guest!.start(['ip', 'netns', 'exec', 'pod', process.execPath, POD_PROGRAM, ...args])
  }

  async status(): Promise<DaemonStatus> {
    return JSON.parse(await mustRunIn(this.#guest!, ['cat', `${GUEST_FILES.stateDirectory}/status.json`]))
  }

  /** Makes the device the underlay, and waits until a peer reaches the guest through it. */
  async moveAddressTo(device: string): Promise<void> {
    await this.shell(`ip address flush to ${GUEST_ADDRESS}
      ip link set ${device} up
      ip address add ${GUEST_ADDRESS}/24 dev ${device}`)
    for (const { namespace } of PEERS) ip('-n', namespace, 'neigh', 'flush', 'dev', 'eth0')
    await this.shell(`until ping -c 1 -W 1 ${KERNEL_PEER.address}; do sleep 0.5; done`)
  }

  /** Waits until the daemon forwards through the device. */
  async daemonUses(device: string): Promise<void> {
    const check = async () => {
      const { state, node } = await this.status()
      if (node?.underlayInterface !== device) throw new Error(`the daemon is ${state} on ${node?.underlayInterface}`)
    }
    await vi.waitFor(check, { timeout: GUEST_LIMIT_MS, interval: 1000 })
  }

  #addNamespace(namespace: string): void {
    ip('netns', 'add', namespace)
    this.#namespaces.push(namespace)
    ip('-n', namespace, 'link', 'set', 'lo', 'up')
  }

  async #startPeers(): Promise<void> {
    for (const [index, { namespace, address }] of PEERS.entries()) {
      this.#addNamespace(namespace)
      const port = `link add peer${index} master ${SWITCH} up type veth peer name eth0 netns ${namespace}`
      ip('-n', QEMU_NAMESPACE, ...port.split(' '))
      ip('-n', namespace, 'address', 'add', `${address}/24`, 'dev', 'eth0')
      ip('-n', namespace, 'link', 'set', 'eth0', 'up')
      enableForwarding(namespace)
    }
    makePlainVtep(KERNEL_VTEP)
    for (const command of refereeCommands(2, 1, GUEST_ADDRESS)) ip('-n', KERNEL_PEER.namespace, ...command.split(' '))
    mkdirSync(this.#peerFiles.store)
    writeConfig(this.#peerFiles.store, CONFIG)
    writeFileSync(this.#peerFiles.subnetFile, subnetFileText(3))
    this.#peerDaemon = startInNamespace(USERSPACE_PEER.namespace, daemonArguments(this.#peerFiles))
    await printed(this.#peerDaemon, '"event":"ready"')
  }

  /** The guest cannot write to the machine's files, so each daemon has its own file store, and the test copies the leases. */
  async #startDaemon(): Promise<void> {
    const { store, subnetFile } = GUEST_FILES
    const files = {
      [subnetFile]: subnetFileText(1),
      [`${store}/config`]: JSON.stringify(CONFIG),
      [`${store}/${leaseKey(2)}`]: flannelValue(KERNEL_PEER.address, KERNEL_VTEP.mac),
      [`${store}/${leaseKey(3)}`]: readFileSync(join(this.#peerFiles.store, leaseKey(3)), 'utf8'),
    }
    await this.shell(`mkdir -p ${store}/subnets`)
    for (const [path, text] of Object.entries(files)) {
      await mustRunIn(this.#guest!, ['sh', '-c', 'printf %s "$1" >"$0"', path, text])
    }
    this.#daemon = this.#guest!.start(daemonArguments(GUEST_FILES, ['--iface', GUEST_ADDRESS]))
    await printed(this.#daemon, '"event":"ready"')
    await this.daemonUses('virtio')
    setPlainPeer(KERNEL_VTEP, plainPeerOf(await this.status()))
    writeFileSync(join(this.#peerFiles.store, leaseKey(1)), await this.shell(`cat ${store}/${leaseKey(1)}`))
  }
}

/** @throws Error if the program exits before it has printed the text */
async function printed({ output }: RunningProgram, text: string): Promise<void> {
  const hasPrinted = () => {
    if (output.exitCode !== null) throw new Error(`a program exited before it printed ${text}: ${output.stderr}`)
    return (output.stdout + output.stderr).includes(text)
  }
  await vi.waitUntil(hasPrinted, { timeout: GUEST_LIMIT_MS, interval: 100 })
}
