// The texts of the simulated cluster: its actions and their outcomes, its faults, and its responses to `why`.
import type { LeftOutPeer } from '../../../../model/lease/peer-selection.ts'
import type { TranslatedTexts } from '../translation.ts'

const LEFT_OUT: Record<LeftOutPeer['reason'], string> = {
  'incompatible-backend': '它使用另一种后端',
  'undecodable-data': '它的后端数据无法使用',
  'other-family': '它与本节点没有共同的地址族',
  'outside-network': '它不在 Pod 网络之内',
  'overlaps-own-subnet': '它与本节点的子网重叠',
  'own-address': '它的地址与本节点相同',
  'own-key': '它的 WireGuard 密钥与本节点相同',
  'address-not-unicast': '它的地址不是单播地址',
  'address-inside-overlay': '它的宿主机地址位于 Pod 网络之内',
  superseded: '它已被另一个租约取代',
}

export const simulation: TranslatedTexts['simulation'] = {
  settings: {
    mtuBytes: (value) => `MTU ${value}`,
    vni: (value) => `VNI ${value}`,
    port: (value) => `端口 ${value}`,
    sourceCheck: (value) => `源地址检查 ${value}`,
    mac: (value) => `MAC ${value}`,
    subnet: (value) => `子网 ${value}`,
    publicIp: (value) => `对外地址 ${value}`,
    lossPercent: (value) => `丢包 ${value}%`,
    duplicatePercent: (value) => `重复 ${value}%`,
    reorderPercent: (value) => `乱序 ${value}%`,
    corruptPercent: (value) => `损坏 ${value}%`,
    isBlocked: (value) => `${value ? '拦截' : '放行'}隧道端口`,
  },
  actions: {
    noChange: '没有变化',
    allHosts: '所有宿主机',
    leaseOf: (host) => `${host} 的租约`,
    expires: (host) => `${host} 的租约过期`,
    renews: (host) => `${host} 续约`,
    sendsFrom: (pod, address) => `${pod} 以 ${address} 为源地址发包`,
    handshake: '握手',
    send: (packets, size, mayFragment) => `${packets}，${size}${mayFragment ? '，允许分片' : ''}`,
  },
  outcomes: {
    answered: '有应答',
    noAnswer: '没有应答',
    someAnswered: (answered, count) => `${count} 个中有 ${answered} 个得到应答`,
    noTunnel: '这些流量不经过隧道',
    failure: (leg, verdict) => `${leg}${verdict}`,
    clauses: (clauses) => clauses.join('；'),
  },
  conditions: {
    noLease: '存储中没有这台宿主机的租约',
    leftOut: ({ subnet, reason }) => `${subnet} 的租约未被采用：${LEFT_OUT[reason]}`,
    offLink: (subnet, address) => `没有到 ${subnet} 的路由：${address} 与 eth0 二层不通`,
  },
  faults: {
    allLinks: '所有链路',
    differs: (host, setting, other) => `${host} 与 ${other} 不一致（${setting}）`,
    expired: (host) => `${host} 的租约已过期`,
    wrongLease: (host, field) => `${host} 的租约有误（${field}）`,
  },
  discards: {
    noHost: (address, isOfLease) => ({
      text: `没有宿主机使用地址 ${address}`,
      remedy: isOfLease ? '改正租约中的对外地址' : '发往“拓扑”视图中列出的地址',
    }),
    linkMtu: (bytes, mtuBytes, innerBytes) => ({
      text: `${bytes} 字节超过了链路的 MTU ${mtuBytes}，而且没有 ICMP 差错报文`,
      remedy: innerBytes === null ? '调大链路的 MTU' : `把各宿主机的 MTU 降到 ${innerBytes}`,
    }),
    noPeer: (from, to) => ({
      text: `${to} 只接受对端的隧道数据包，而它没有 ${from} 的有效租约`,
      remedy: `恢复 ${from} 的租约`,
    }),
    firewall: (port, from, to) => ({
      text: `${to} 的防火墙丢弃了 ${from} 发往 UDP ${port} 端口的数据报`,
      remedy: `放行从 ${from} 到 ${to} 的数据包`,
    }),
    otherPort: (port, host, listening) => ({
      text: `数据报发往端口 ${port}，而 ${host} 监听的是 ${listening}`,
      remedy: '让所有宿主机使用同一个端口',
    }),
    senderMtu: (bytes, mtuBytes, sender) => ({
      text: `${bytes} 字节超过了 ${sender} 的 MTU ${mtuBytes}`,
      remedy: '发送更小的数据包，或清除 DF 标志',
    }),
    noRoute: (where, destination, onLinkOf) => ({
      text: `${where} 没有到 ${destination} 的路由`,
      remedy: `必须有宿主机持有包含目的地址的有效租约${onLinkOf && `，并且与 ${onLinkOf} 二层互通`}`,
    }),
    outside: (address) => ({ text: `${address} 不在 Pod 网段内` }),
    broadcast: (address) => ({ text: `${address} 是广播地址，不会有应答` }),
    lost: (from, to) => ({ text: `在 ${from} 到 ${to} 的链路上丢失` }),
    noPod: (host, address) => ({ text: `${host} 上没有地址为 ${address} 的 Pod` }),
    damaged: (pod) => ({ text: `${pod} 发现校验和错误` }),
    unasked: (pod) => ({ text: `${pod} 收到一个应答，但它没有发过请求` }),
  },
  why: {
    kernelDrops: '内核丢弃了数据包',
    healLink: '把链路的丢包率和损坏率设为 0',
    see: (page) => `参见 ${page}`,
    remedies: {
      'no-route': '必须有宿主机持有包含目的地址的有效租约',
      'too-big': '发送更小的数据包，或清除 DF 标志',
      'vni-unknown': '让所有宿主机使用同一个 VNI',
      'inner-destination-mac': '目的子网的租约中，地址和 MAC 必须是它所在宿主机的',
      'inner-source-mac': '给每台宿主机设置不同的单播 MAC',
      'unknown-peer': '发送方宿主机必须持有一份写着其对外地址的租约',
      'inner-source-spoofed': '使用发送方宿主机租约内的地址作为源地址',
      'inner-destination-foreign': '接收方宿主机的租约中必须是它自己的子网',
    },
  },
}
