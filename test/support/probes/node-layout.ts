// What flanneld writes for the two nodes of a cluster, by backend and address families. Node N has the address 192.0.2.N.
import { PREFIX } from '../etcd/etcd-network.ts'

export interface Layout {
  readonly backend: 'vxlan' | 'host-gw'
  /** True for IPv6 beside IPv4. */
  readonly hasIpv6: boolean
}

export interface VtepMacs {
  readonly ipv4: string
  readonly ipv6: string
}

export function macsOf(number: number): VtepMacs {
  return { ipv4: `02:00:00:00:00:0${number}`, ipv6: `02:00:00:00:06:0${number}` }
}

export function podMtuBytes({ backend, hasIpv6 }: Layout): number {
  if (backend === 'host-gw') return 1500
  return hasIpv6 ? 1430 : 1450
}

export function networkConfig({ backend, hasIpv6 }: Layout): string {
  const ipv6 = hasIpv6 && { EnableIPv6: true, IPv6Network: 'fd00:10:244::/56' }
  return JSON.stringify({ Network: '10.244.0.0/16', ...ipv6, Backend: { Type: backend } })
}

export function leaseEntry({ backend, hasIpv6 }: Layout, number: number): [key: string, value: string] {
  const macs = macsOf(number)
  const dataOf = (mac: string) => (backend === 'vxlan' ? { VNI: 1, VtepMAC: mac } : undefined)
  const ipv6 = hasIpv6 && { PublicIPv6: `2001:db8::${number}`, BackendV6Data: dataOf(macs.ipv6) }
  const value = { PublicIP: `192.0.2.${number}`, BackendType: backend, BackendData: dataOf(macs.ipv4), ...ipv6 }
  return [
    `${PREFIX}/subnets/10.244.${number}.0-24${hasIpv6 ? `&fd00:10:244:${number}::-64` : ''}`,
    JSON.stringify(value),
  ]
}

export function subnetText(layout: Layout, number: number): string {
  const ipv4 = `FLANNEL_NETWORK=10.244.0.0/16\nFLANNEL_SUBNET=10.244.${number}.1/24\n`
  const ipv6 = `FLANNEL_IPV6_NETWORK=fd00:10:244::/56\nFLANNEL_IPV6_SUBNET=fd00:10:244:${number}::1/64\n`
  return `${ipv4}${layout.hasIpv6 ? ipv6 : ''}FLANNEL_MTU=${podMtuBytes(layout)}\nFLANNEL_IPMASQ=false\n`
}

function addressesOf(family: keyof VtepMacs, number: number) {
  if (family === 'ipv4')
    return { device: 'flannel.1', host: `192.0.2.${number}`, vtep: `10.244.${number}.0`, length: 24 }
  return { device: 'flannel-v6.1', host: `2001:db8::${number}`, vtep: `fd00:10:244:${number}::`, length: 64 }
}

/** Returns the commands that do on a node what a start of flanneld does. Those for what exists already fail without harm. */
export function flanneldCommands(layout: Layout, number: 1 | 2, peerMacs = macsOf(3 - number)): string {
  const families = layout.hasIpv6 ? (['ipv4', 'ipv6'] as const) : (['ipv4'] as const)
  const scripts = families.map((family) => {
    const { device, host, vtep } = addressesOf(family, number)
    const peer = addressesOf(family, 3 - number)
    if (layout.backend === 'host-gw') return `ip route replace ${peer.vtep}/${peer.length} via ${peer.host} dev eth0`
    return `ip link add ${device} type vxlan id 1 local ${host} dev eth0 dstport 8472 nolearning
      ip link set ${device} address ${macsOf(number)[family]} mtu ${podMtuBytes(layout)} up
      ip address add ${vtep} dev ${device}
      ip neighbour replace ${peer.vtep} lladdr ${peerMacs[family]} dev ${device} nud permanent
      bridge fdb replace ${peerMacs[family]} dev ${device} dst ${peer.host}
      ip route replace ${peer.vtep}/${peer.length} via ${peer.vtep} dev ${device} onlink`
  })
  return scripts.join('\n')
}

/** Returns the commands that make the bridge of a node. */
export function bridgeCommands({ hasIpv6 }: Layout, number: number): string {
  return `ip link add cni0 address 02:00:00:00:01:0${number} up type bridge; ip address add 10.244.${number}.1/24 dev cni0
    ${hasIpv6 ? `ip address add fd00:10:244:${number}::1/64 dev cni0` : ''}`
}

/** Returns the commands that connect a namespace as 10.244.NUMBER.LAST. Without IPv6, a new pod floods the bridge with nothing. */
export function podCommands(layout: Layout, namespace: string, [number, last]: [number, number], options = ''): string {
  const ipv6 = [`address add fd00:10:244:${number}::${last}/64 dev eth0`, `route add ::/0 via fd00:10:244:${number}::1`]
  const inPod = [
    ...(layout.hasIpv6 ? [] : ['link set eth0 addrgenmode none']),
    `address add 10.244.${number}.${last}/24 dev eth0`,
    'link set eth0 up',
    `route add default via 10.244.${number}.1`,
    ...(layout.hasIpv6 ? ipv6 : []),
  ]
  const mtu = `mtu ${podMtuBytes(layout)}`
  return `ip link add veth${last - 1} ${options} ${mtu} master cni0 up type veth peer name eth0 ${mtu} netns ${namespace}
    echo '${inPod.join('\n')}' | ip -n ${namespace} -batch -`
}
