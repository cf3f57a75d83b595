// The underlays of a card host: cards, offloads, stacked devices, qdiscs, IPsec and Wi-Fi, and what can disturb them.
import { setTimeout as pause } from 'node:timers/promises'
import { onTestFinished } from 'vitest'
import { type CardHost, GUEST_ADDRESS } from './card-host.ts'
import { type CardName, deviceOf, namingScript } from './hardware.ts'

export interface SetUp {
  /** The device that gets the guest's address. */
  readonly device: string
  /** A script for the guest, in which all cards are down. */
  readonly build?: string
  /** A script that reverses `build`. It runs after the device has been set down. */
  readonly undo?: string
  /** True if the kernel may refuse batches here. Linux 6.1 does so with IPsec, and without checksum offload. */
  readonly mayRefuseBatches?: true
  /** Runs in the middle of a transfer. */
  disturb?(host: CardHost): Promise<void>
}

function offloads(card: CardName, changed: string, restored: string): SetUp {
  return { device: card, build: `ethtool -K ${card} ${changed}`, undo: `ethtool -K ${card} ${restored}` }
}

function qdisc(options: string): SetUp {
  return { device: 'e1000', build: `tc qdisc add dev e1000 root ${options}`, undo: 'tc qdisc delete dev e1000 root' }
}

/** A device that is linked to a card, as a VLAN is. */
function above(card: CardName, type: string): SetUp {
  return {
    device: 'upper',
    build: `ip link set ${card} up; ip link add upper link ${card} type ${type}`,
    undo: `ip link delete upper; ip link set ${card} down`,
  }
}

/** A device that has cards as its ports, as a bridge has. */
function masterOf(cards: readonly CardName[], type: string): SetUp {
  const forEachCard = (command: string) => `for card in ${cards.join(' ')}; do ${command}; done`
  return {
    device: 'upper',
    build: `ip link add upper type ${type}; ${forEachCard('ip link set $card master upper; ip link set $card up')}`,
    undo: `ip link delete upper; ${forEachCard('ip link set $card down')}`,
  }
}

const bond = (mode: string) => masterOf(['e1000', 'e1000-b'], `bond miimon 100 mode ${mode}`)

const GATEWAY_ADDRESS = '192.0.2.20'
const GATEWAY_DOWN = `ip -n gateway address flush dev uplink
  ip -n gateway link set uplink down
  ip -n gateway link set downlink down`

/** The gateway answers ARP for both sides, so the guest and the peers still seem to share a link. */
function gatewayRoutesTo(device: string): string {
  return `ip -n gateway link set uplink up
    ip -n gateway link set ${device} up
    ip -n gateway address add ${GATEWAY_ADDRESS}/24 dev uplink
    ip -n gateway route add ${GUEST_ADDRESS} dev ${device}`
}

/** The gateway adds and removes the tag, as the access port of a switch does. */
function vlan(): SetUp {
  const tagged = above('to-gateway', 'vlan id 7')
  return {
    device: tagged.device,
    build: `${tagged.build}
      ip -n gateway link add access up type bridge
      ip -n gateway link set uplink master access up
      ip -n gateway link set downlink up
      ip -n gateway link add tagged link downlink master access up type vlan id 7`,
    undo: `${tagged.undo}
      ip -n gateway link delete tagged
      ip -n gateway link delete access
      ${GATEWAY_DOWN}`,
  }
}

/** An ESP tunnel between the guest and the gateway carries everything to and from the two peers. */
function ipsec(): SetUp {
  const peers = '192.0.2.12/31'
  const toGateway = `src ${GUEST_ADDRESS} dst ${GATEWAY_ADDRESS} proto esp`
  const toGuest = `src ${GATEWAY_ADDRESS} dst ${GUEST_ADDRESS} proto esp`
  const cipher = `aead 'rfc4106(gcm(aes))' 0x${'5a'.repeat(20)} 128`
  const tunnelEnd = (ip: string, fromGuest: 'out' | 'fwd', fromPeers: 'in' | 'out') => `
    ${ip} xfrm state add ${toGateway} spi 0x101 mode tunnel ${cipher}
    ${ip} xfrm state add ${toGuest} spi 0x102 mode tunnel ${cipher}
    ${ip} xfrm policy add src ${GUEST_ADDRESS} dst ${peers} dir ${fromGuest} tmpl ${toGateway} mode tunnel
    ${ip} xfrm policy add src ${peers} dst ${GUEST_ADDRESS} dir ${fromPeers} tmpl ${toGuest} mode tunnel`
  return {
    device: 'to-gateway',
    build: gatewayRoutesTo('downlink') + tunnelEnd('ip', 'out', 'in') + tunnelEnd('ip -n gateway', 'fwd', 'out'),
    undo: `for ip in ip 'ip -n gateway'; do $ip xfrm policy flush; $ip xfrm state flush; done; ${GATEWAY_DOWN}`,
  }
}

/** Two simulated radios form an ad-hoc network, which needs no access point. The second radio belongs to the gateway. */
function wifi(): SetUp {
  const join = 'ibss join flannelette 2412 fixed-freq 02:00:00:00:00:aa'
  return {
    device: 'wlan0',
    build: `/run/modprobe mac80211_hwsim radios=2
      iw dev wlan0 set type ibss
      iw dev wlan1 set type ibss
      iw phy "$(cat /sys/class/net/wlan1/phy80211/name)" set netns name gateway
      ${gatewayRoutesTo('wlan1')}
      ip link set wlan0 up
      ip netns exec gateway iw dev wlan1 ${join}
      iw dev wlan0 ${join}`,
    undo: `/run/modprobe --remove mac80211_hwsim; ${GATEWAY_DOWN}`,
  }
}

/** Pulls the cable of each member in turn, so one of the two pulls hits the active member. */
async function pullCables(host: CardHost): Promise<void> {
  for (const card of ['e1000', 'e1000-b']) {
    const memberIs = (state: string) =>
      host.shell(`until grep -qx ${state} /sys/class/net/${card}/bonding_slave/mii_status; do sleep 0.5; done`)
    await host.monitor(`set_link ${card} off`)
    await memberIs('down')
    await pause(2000)
    await host.monitor(`set_link ${card} on`)
    await memberIs('up')
  }
}

async function switchOffloads(host: CardHost): Promise<void> {
  await host.shell('for name in sg gro tx; do ethtool -K e1000 $name off; sleep 1; ethtool -K e1000 $name on; done')
}

/** The card comes back as a new interface, with a different index. */
async function replugUsb(host: CardHost): Promise<void> {
  await host.monitor('device_del usb')
  await host.shell('while [ -e /sys/class/net/usb ]; do sleep 0.5; done; sleep 2')
  await host.monitor(`device_add ${deviceOf('usb')}`)
  await host.shell(namingScript('usb'))
  await host.moveAddressTo('usb')
}

export const SET_UPS: Readonly<Record<string, SetUp>> = {
  virtio: { device: 'virtio' },
  'virtio-multiqueue': { device: 'virtio-mq', build: 'ethtool -L virtio-mq combined 2' },
  e1000: { device: 'e1000' },
  e1000e: { device: 'e1000e' },
  rtl8139: { device: 'rtl8139' },
  vmxnet3: { device: 'vmxnet3' },

  'no-scatter-gather': offloads('virtio', 'sg off', 'sg on'),
  'no-gro': offloads('virtio', 'gro off', 'gro on'),
  'gro-lists': offloads(
    'e1000',
    'rx-gro-list on rx-udp-gro-forwarding on',
    'rx-gro-list off rx-udp-gro-forwarding off',
  ),

  bridge: masterOf(['e1000'], 'bridge'),
  macvlan: above('e1000', 'macvlan mode bridge'),
  ipvlan: above('e1000', 'ipvlan mode l2'),
  vlan: vlan(),
  'bond-active-backup': bond('active-backup'),
  'bond-round-robin': bond('balance-rr'),
  'bond-failover': { ...bond('active-backup'), disturb: pullCables },

  // The other set-ups have fq_codel.
  fq: qdisc('fq'),
  pfifo_fast: qdisc('pfifo_fast'),
  cake: qdisc('cake bandwidth 8mbit'),
  tbf: qdisc('tbf rate 8mbit burst 5kb latency 200ms'),
  delay: qdisc('netem delay 50ms'),
  reordering: qdisc('netem delay 20ms 10ms reorder 10%'),
  loss: qdisc('netem loss 2%'),
  corruption: qdisc('netem corrupt 2%'),

  'changing-offloads': { device: 'e1000', mayRefuseBatches: true, disturb: switchOffloads },
  'no-checksum-offload': { ...offloads('virtio', 'tx off', 'tx on'), mayRefuseBatches: true },
  'virtio-without-offloads': { device: 'virtio-plain', mayRefuseBatches: true },
  usb: { device: 'usb', mayRefuseBatches: true },
  'usb-replugged': { device: 'usb', mayRefuseBatches: true, disturb: replugUsb },
  wifi: { ...wifi(), mayRefuseBatches: true },
  ipsec: { ...ipsec(), mayRefuseBatches: true },
  // The daemon must resume batches after the refusals above.
  'back-to-virtio': { device: 'virtio' },
}

/** Builds the set-up for the rest of the test, and waits until the daemon uses it. */
export async function enterSetUp(host: CardHost, { device, build = '', undo = '' }: SetUp): Promise<void> {
  // Even a half-built set-up is undone, so that one failure does not spread to the following tests.
  onTestFinished(async () => {
    await host.shell(`set +e; ip address flush dev ${device}; ip link set ${device} down\n${undo}\ntrue`)
  })
  await host.shell(build)
  await host.moveAddressTo(device)
  await host.daemonUses(device)
}
