// The network cards that QEMU emulates for the guest, and the bridges outside to which they are cabled.
import { once } from 'node:events'
import { connect } from 'node:net'
import { ip } from '../../host/own-namespace.ts'

/** The bridge that the peers are on. */
export const SWITCH = 'switch'
/** A bridge with two ports, which connects two cards of the guest. */
const CABLE = 'cable'

interface Card {
  /** QEMU's device, with its options. */
  readonly model: string
  readonly modules: readonly string[]
  /** Options of the TAP. By default it has no virtio-net header, so it carries only finished frames, as a cable does. */
  readonly tap?: string
  /** Default: {@link SWITCH}. */
  readonly bridge?: string
}

const VIRTIO: Card = { model: 'virtio-net-pci,romfile=', modules: ['virtio_net'] }
const E1000: Card = { model: 'e1000,romfile=', modules: ['e1000'] }

/** By their names in the guest, which are also the names of their TAPs and of QEMU's devices. */
const CARDS = {
  virtio: { ...VIRTIO, tap: 'vnet_hdr=on' },
  'virtio-mq': { ...VIRTIO, model: `${VIRTIO.model},mq=on,vectors=6`, tap: 'vnet_hdr=on,queues=2' },
  'virtio-plain': VIRTIO,
  e1000: E1000,
  'e1000-b': E1000,
  e1000e: { model: 'e1000e,romfile=', modules: ['e1000e'] },
  rtl8139: { model: 'rtl8139,romfile=', modules: ['8139cp'] },
  vmxnet3: { model: 'vmxnet3,romfile=', modules: ['vmxnet3'] },
  usb: { model: 'usb-net', modules: ['xhci_pci', 'cdc_ether'] },
  // The machine's kernel may lack VLANs, IPsec and Wi-Fi, so a namespace of the guest plays the gateway that terminates them.
  // `to-gateway` is cabled to the gateway's `downlink`, and the gateway's `uplink` is on the switch.
  'to-gateway': { ...E1000, bridge: CABLE },
  downlink: { ...VIRTIO, bridge: CABLE },
  uplink: VIRTIO,
} satisfies Record<string, Card>

export type CardName = keyof typeof CARDS
export const CARD_NAMES = Object.keys(CARDS) as CardName[]
export const CARD_MODULES = [...new Set(Object.values(CARDS).flatMap(({ modules }) => modules))]

/** QEMU's USB card always reports 40 as its first byte. */
function macOf(name: CardName): string {
  return `40:54:00:00:00:${10 + CARD_NAMES.indexOf(name)}`
}

/** Returns the description of a card for `-device` and `device_add`. */
export function deviceOf(name: CardName): string {
  return `${CARDS[name].model},id=${name},netdev=to-${name},mac=${macOf(name)}`
}

/** Returns shell commands that wait until the guest has found a card, and give the card its name. */
export function namingScript(name: CardName): string {
  return `until found=$(grep -sl ${macOf(name)} /sys/class/net/*/address); do sleep 0.5; done
    found=\${found%/address}
    ip link set "\${found##*/}" name ${name}`
}

/** Creates the bridges and the TAPs in the namespace. Returns the arguments of QEMU for all cards. */
export function cableCards(namespace: string): string[] {
  const configure = (command: string) => ip('-n', namespace, ...command.split(' '))
  for (const bridge of [SWITCH, CABLE]) configure(`link add ${bridge} up type bridge`)
  const devices = ['-device', 'qemu-xhci']
  for (const name of CARD_NAMES) {
    const { tap = 'vnet_hdr=off', bridge = SWITCH }: Card = CARDS[name]
    configure(`tuntap add mode tap name ${name}${tap.includes('queues') ? ' multi_queue' : ''}`)
    configure(`link set ${name} master ${bridge} up`)
    // Otherwise one member of a round-robin bond would receive the broadcasts of the other.
    if (bridge === SWITCH) configure(`link set ${name} type bridge_slave isolated on`)
    devices.push(
      '-netdev',
      `tap,id=to-${name},ifname=${name},script=no,downscript=no,${tap}`,
      '-device',
      deviceOf(name),
    )
  }
  return devices
}

/** Runs a command in QEMU's monitor. @throws Error if the monitor prints one */
export async function tellMonitor(socketPath: string, command: string): Promise<void> {
  const socket = connect(socketPath).setEncoding('utf8')
  try {
    await once(socket, 'connect')
    socket.write(`${command}\n`)
    let output = ''
    for await (const text of socket) {
      output += text
      // The first prompt precedes the command, and the second follows it.
      if (output.split('(qemu)').length > 2) break
    }
    const error = /^(Error|unknown command).*/m.exec(output)
    if (error !== null) throw new Error(`${command}: ${error[0]}`)
  } finally {
    socket.destroy()
  }
}
