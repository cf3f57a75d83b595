// The texts about the engine's steps. Drop reasons keep their names, which are those of the counters.
import {
  type ForwardingEntry,
  formatAddress,
  formatEntry,
  formatMac,
  gsoTypeName,
  type Step,
} from '../../../../../dataplane/index.ts'
import { ecnText, endpointText, errnoText } from '../../../trace/view/step-text.ts'
import type { TranslatedTexts } from '../translation.ts'

const CHECKSUMS = {
  completed: '已补全',
  verified: '验证通过',
  partial: '只算了一部分，留给内核补全',
  unused: '未使用',
  bad: '错误',
}

export const engine: TranslatedTexts['engine'] = {
  trace: {
    step: sentenceOf,
    unrecorded: {
      check: '通过：版本号和各长度字段有效',
      segment: '跳过：只有一个数据包，校验和已完整',
      'source-check': '跳过：源地址检查已关闭',
      checksum: '跳过：不是完整的 TCP 或 UDP 数据包',
      merge: '跳过：该数据包无法合并',
    },
    dropReasons: {
      'vnet-inconsistent': 'virtio-net 头部与其后的数据包不一致',
      'no-route': '没有租约包含目的地址；Pod 会收到 ICMP 差错报文',
      'headers-too-long': '超大包的头部过长，无法分段',
      'too-big': '设置了 DF，且超过了 MTU 或到对端的路径 MTU；Pod 会收到 ICMP 差错报文',
      'link-local-or-multicast': '宿主机发出的组播、广播或链路本地数据包',
      'tx-queue-full': '套接字的发送队列持续占满超过 10 ms',
      'tx-nobufs': '底层网卡或其已满的队列丢弃了数据报（ENOBUFS）',
      'tx-unreachable': '底层网络没有到对端的路由，或拒绝发送',
      'tx-too-big': '底层网络不接受这个长度（EMSGSIZE）',
      'tx-error': '发送失败，errno 为其他值',
      'tun-queue-full': '内核的 TUN 队列已满，或守护进程未运行（tx_dropped）',
      'rx-truncated': '数据报大于接收缓冲区（MSG_TRUNC）',
      'rx-queue-full': '套接字的接收队列溢出',
      'vxlan-short': '长度不足以容纳 VXLAN 头部和以太网头部',
      'vxlan-no-vni': 'I 标志未置位：VNI 无效',
      'vxlan-reserved-bits': '保留位被置位（或未启用 GBP 却设置了 GBP 位）',
      'vni-unknown': 'VNI 属于另一个网络',
      'inner-destination-mac': '内层目的 MAC 不是本节点 VTEP 的 MAC',
      'inner-source-mac': '内层源 MAC 是本节点自己的、全零的，或不是单播地址',
      'inner-ethertype': '内层 EtherType 既不是 IPv4 也不是 IPv6',
      'unknown-peer': '外层源地址不属于任何租约',
      'inner-source-spoofed': '内层源地址不在发送方租约的子网内',
      'inner-destination-foreign': '内层目的地址不在本节点的子网内',
      'ecn-illegal': '外层带有 CE 标记，而内层数据包不支持 ECN（RFC 6040）',
      'bad-checksum': '内层 IPv4 头部的校验和错误',
      'tun-backpressure': 'TUN 未能及时接收数据包（EAGAIN）',
      'tun-down': 'TUN 已关闭（EIO）或已被删除（EBADFD）',
      'tun-rejected': '内核拒收该数据包（EINVAL）',
      'tun-error': '写入 TUN 失败，errno 为其他值',
      'not-ip': '版本号既不是 4 也不是 6',
      'ttl-expired': '在算作一跳的隧道中，TTL 或跳数限制减到了零',
      truncated: '头部还没结束，数据包就结束了',
      'bad-header-length': '头部长度字段小于头部本身，或大于整个数据包',
      'too-many-extensions': 'IPv6 扩展头部的数量超出正常范围',
      'bad-version': 'IP 版本字段错误',
      'backlog-full': '非 TCP 流持续发送的数据超过了工作线程的转发能力',
      'card-full': 'Pod 持续发送的数据超过了网卡的承载能力',
      'standing-queue': '不支持 ECN 的 TCP 流使队列持续积压；丢包使发送方减速',
    },
    bytes: (count) => `${count} 字节`,
    earlierSteps: '之前的步骤未保留',
    moreSegments: (count) => `另有 ${count} 个分段，见 pcapng 文件`,
    kernelIpip: '内核的 ipip 设备会使用：',
    kernelVtep: '内核态的 VTEP 会使用：',
    mismatch: (found, own) => `帧中是 ${found}，而本节点是 ${own}`,
    nat: (end, before, after) => `内核把${end === 'source' ? '源' : '目的'}地址从 ${before} 改成了 ${after}`,
    noIpHeader: (size) => `没有 IP 头部，${size}`,
    noBytes: '未保留内容',
    title: (packet, size, segments) => `${packet}，${size}${segments > 1 ? `，分为 ${segments} 段` : ''}`,
    delivered: (node, elapsed) => `${elapsed} 后送达 ${node} 的内核`,
    damaged: (delivered) => `${delivered}，但校验和错误`,
    sent: (from, to) => `已从 ${from} 发往 ${to}`,
    dropped: (node, reason) => `被 ${node} 丢弃：${reason}`,
    lost: (from, to, lost, segments) =>
      `在 ${from} 与 ${to} 之间丢失${segments > 1 ? `：${segments} 段中丢了 ${lost} 段` : ''}`,
    incomplete: '不完整：之后的步骤未保留',
  },
  names: {
    'tun-read': '读 TUN',
    check: '检查',
    lookup: '查表',
    fit: '比对 MTU',
    segment: '分段',
    checksum: '校验和',
    encap: '封装',
    send: '发送',
    receive: '接收',
    decap: '解封装',
    'source-check': '源地址检查',
    ecn: 'ECN',
    merge: '合并',
    'tun-write': '写 TUN',
    drop: '丢弃',
    'icmp-answer': 'ICMP 回应',
  },
  purposes: {
    'tun-read': '内核通过虚拟网络设备 TUN，把数据包交给用户态的守护进程。',
    check: '只有格式正确的 IP 包才能进入隧道。',
    lookup: '目的地址在哪台宿主机上？转发表给出它的隧道端点，即 VTEP。',
    fit: '数据包装得下吗？隧道 MTU 是给外层头部留出空间之后的最大长度。',
    segment: '内核可能把多个数据包合成一个超大包交过来，在这一步把它拆开。',
    checksum: 'TCP 或 UDP 的校验和可以发现传输中损坏的字节。',
    encap: '封装：整个数据包成为两台宿主机之间一个数据报的载荷。',
    send: '内核加上外层 IP 头部；多数隧道还有 UDP 头部。底层网络只根据它们转发。',
    receive: '收到另一台宿主机发来的隧道数据报。',
    decap: '解封装：检查并去掉隧道头部。',
    'source-check': '宿主机只能用自己租约中的 Pod 子网作为源地址。',
    ecn: '把路由器打上的拥塞标记复制到内层头部。Not-ECT 表示发送方不使用这种标记。',
    merge: '把同一条流中连续的分段合并，让内核一次处理。',
    'tun-write': '守护进程通过 TUN 设备把数据包交给内核，内核再把它路由到 Pod。',
    drop: '守护进程按原因统计每个被丢弃的数据包，见“流量”视图。',
    'icmp-answer': 'ICMP 差错报文告诉发送方，它的数据包为什么被丢弃。',
  },
  details: { route: '路由', neighbour: 'ARP', outer: '外层', size: '长度', reason: '原因' },
  sides: { outer: '外层', inner: '内层', quoted: '被引用的' },
  layers: { Ethernet: '以太网', payload: '载荷', padding: '填充' },
  writers: {
    capture: '抓包程序',
    tun: 'TUN 两端的内核或守护进程',
    link: '上一跳',
    node: '发送方节点',
    vtep: '发送方 VTEP',
    sender: '发送方的内核',
    router: '沿途每台路由器',
    application: '发送方程序',
    unknown: '未知的发送方',
  },
}

function sentenceOf(step: Step): string {
  switch (step.kind) {
    case 'tun-read':
      return `从 TUN 读到 ${step.length} 字节${superPacket(step)}${step.needsChecksum ? '，校验和待补全' : ''}`
    case 'lookup':
      return step.entry === null
        ? `没有租约包含 ${formatAddress(step.destination)}（转发表第 ${step.generation} 版）`
        : `${formatAddress(step.destination)} 属于 ${entryText(step.entry)}（转发表第 ${step.generation} 版）`
    case 'fit':
      return `${step.length} 字节，隧道 MTU 为 ${step.mtuBytes}`
    case 'segment':
      return `第 ${step.index + 1} 段：${step.headerLength + step.payloadLength} 字节`
    case 'checksum':
      return `传输层校验和${CHECKSUMS[step.verdict]}`
    case 'encap': {
      const header =
        step.headerLength === 0 ? '没有隧道头部，只有外层头部' : `在前面加上 ${step.headerLength} 字节的隧道头部`
      return `${header}${step.outerTos & 3 ? `，外层 ECN 为 ${ecnText(step.outerTos)}` : ''}`
    }
    case 'send':
      return `向 ${endpointText(step)} 发送 ${step.packets} 个数据包，共 ${step.bytes} 字节${failure(step)}`
    case 'receive':
      return `从 ${endpointText(step)} 收到 ${step.length} 字节${step.segmentSize > 0 ? `，由 GRO 合并而成，每段 ${step.segmentSize} 字节` : ''}`
    case 'decap':
      return `隧道头部有效：内含 ${step.length} 字节`
    case 'source-check':
      return step.entry === null
        ? `没有租约包含内层源地址 ${formatAddress(step.source)}`
        : `内层源地址 ${formatAddress(step.source)} 属于 ${entryText(step.entry)}`
    case 'ecn':
      return `外层 ${ecnText(step.outer)}，内层 ${ecnText(step.innerBefore)} → ${ecnText(step.inner)}`
    case 'merge':
      return step.index === 0 ? '作为一个超大包的开头' : `作为第 ${step.index + 1} 段并入超大包`
    case 'tun-write':
      return `向 TUN 写入 ${step.packets} 个数据包，共 ${step.bytes} 字节${superPacket(step)}${failure(step)}`
    case 'drop':
      return `丢弃 ${step.packets} 个数据包：${step.reason}`
    case 'icmp-answer':
      return `向 ${formatAddress(step.to)} 发送 ICMP 类型 ${step.type} 代码 ${step.code}${step.suppressed ? '（被抑制，未发出）' : ''}`
  }
}

function entryText(entry: ForwardingEntry): string {
  return entry.vtep.mac === 0 ? formatEntry(entry) : `${formatEntry(entry)}，VTEP ${formatMac(entry.vtep.mac)}`
}

function superPacket({ gsoType, gsoSize }: { gsoType: number; gsoSize: number }): string {
  return gsoType === 0 ? '' : `，是 ${gsoTypeName(gsoType)} 超大包，按 ${gsoSize} 字节分段`
}

function failure({ errno }: { errno: number }): string {
  return errno === 0 ? '' : `：失败，${errnoText(errno)}`
}
