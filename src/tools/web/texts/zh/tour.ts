// The texts of the tour.
import type { TranslatedTexts } from '../translation.ts'

export const tour: TranslatedTexts['tour'] = {
  guide: { pages: '翻页', page: '页面', previous: '上一页', next: '下一页' },
  stops: (values) => ({
    pods: {
      title: '搭建一个 Pod 网络',
      text: 'Pod 是拥有独立 IP 地址的容器，而 flannel 就是让不同宿主机上的 Pod 互通的网络。',
      action: '从 pod1.1 ping pod2.1',
      result:
        '两台宿主机连着同一根网线，但 Pod 和宿主机之间还没有连接。接下来由你亲手搭建这个网络：每次加一样东西，再 ping 一次。',
    },
    bridge: {
      title: '网线和交换机',
      text: 'veth pair 是一根虚拟网线，一头在 Pod 里，另一头插在网桥 `cni0` 上。网桥是一台虚拟交换机，把本机所有 Pod 连到宿主机。',
      action: '把 Pod 接上',
      result:
        'ping 包到了 host1，host1 在路由表里查找目的地址。每台宿主机都有一个供 Pod 使用的子网，而它目前只认识自己的那个。',
    },
    route: {
      title: '一条路由',
      text: `host2 的 Pod 都在 \`${values.subnet}\` 里，所以一条路由就够了：把这个子网发给 host2。应答也需要一条反方向的路由。`,
      action: '添加路由',
      result:
        '通了。数据包带着 Pod 的地址直接经过网线。flannel 也能这样工作，这种后端叫 `host-gw`。拖动滑块，可以跟着 ping 包和应答走一遍。',
    },
    router: {
      title: '中间有路由器',
      text: '宿主机很少都连在同一根网线上。它们之间的网络叫底层网络，里面有路由器，而且通常不归你管。',
      action: '在中间放一台路由器',
      result:
        'host2 现在位于另一段链路，地址也变了。路由的下一跳只能是同一链路上的邻居，所以 host1 只能把包交给路由器。路由器只认识宿主机的网段，不认识 Pod，于是会丢包。因此 `host-gw` 要求所有宿主机二层互通。',
    },
    tunnel: {
      title: '一条隧道',
      text: '宿主机之间的包，路由器是会转发的。那就让 host1 把 ping 包装进一个发往 host2 的包里，就像把信装进信封。这就是隧道。Linux 自带一种隧道，叫 VXLAN。',
      action: '添加隧道',
      result: '每台宿主机都有了隧道的一端：`flannel.1` 设备。但还没有路由通向这个设备，所以 ping 包仍然发给了路由器。',
    },
    vtep: {
      title: '进入隧道',
      text: '路由要指明下一跳，也就是把包交给哪个邻居。在隧道里，host1 的邻居是 host2 上的 `flannel.1`。这样的设备叫隧道端点（VTEP）。',
      action: '添加通往隧道的路由',
      result: `新路由通向隧道，下一跳 \`${values.nextHop}\` 是 host2 上 VTEP 的地址。但 VXLAN 传送的是以太网帧，而帧需要 MAC 地址。`,
    },
    arp: {
      title: '发给哪个 MAC？',
      text: 'ARP 表给出下一跳的 MAC 地址。平时宿主机靠广播询问，但这条隧道里无人可问。所以直接把答案写进去：对端 `flannel.1` 的 MAC 地址。',
      action: '添加 ARP 表项',
      result:
        'ping 包有了第一层信封：从隧道一端发往另一端的以太网帧。但 `flannel.1` 还不知道这个 MAC 地址在哪台宿主机上。',
    },
    fdb: {
      title: '发给哪台宿主机？',
      text: '交换机在转发数据库（FDB）里查 MAC 地址，查到的是端口。隧道也有一张 FDB 表，查到的是宿主机的地址。',
      action: '添加 FDB 表项',
      result: `host1 把这一帧装进发往 \`${values.receiver}\` 的 UDP 包。路由器只看这个外层地址，host2 再把 ping 包取出来。这种建在另一个网络之上的网络叫 Overlay 网络。`,
    },
    fields: {
      title: '读懂这个包',
      text: `这就是底层网络上的包。所有隧道包都发往 UDP 端口 ${values.port}，应答也一样，所以每台宿主机的防火墙都要放行这个端口。VNI（这里是 ${values.vni}）是 Overlay 网络的编号，编号不同的包会被丢弃。点一个字段，看看它的值从哪里来。`,
    },
    rows: {
      title: '三条表项',
      text: '通往另一台宿主机要三条表项：路由给出下一跳，ARP 给出它的 MAC 地址，FDB 给出这个 MAC 所在的宿主机。点一条表项把它删掉，看 ping 包停在哪里；再点一次即可恢复。如果缺的是 host2 上的表项，又会怎样？',
    },
    mtu: {
      title: '信封也占地方',
      text: `一条链路能传送的最大 IP 包长度叫 MTU，这里共 ${values.linkMtuBytes} 字节，其中信封占 ${values.overheadBytes} 字节。装不下的包会被拆成分片，除非它带有 DF（禁止分片）标志。拖动滑块：一个包最多能装下多长的 ping？`,
      action: '多发一个字节',
      result: `只剩 ${values.linkMtuBytes} − ${values.overheadBytes} = ${values.podMtuBytes} 字节，所以 flannel 把 Pod 的 MTU 设为这个值。更长的 ping 包会被 Pod 拆成分片，除最后一片外都带 MF（还有分片）标志。TCP 会设置 DF。所以如果某条链路的 MTU 比 flannel 以为的小，小包能通，大包就会丢。`,
    },
    lease: {
      title: 'flanneld 来写表项',
      text: '每台宿主机都要为其他每台宿主机写三条表项，而宿主机还会增减。没有人手工做这件事，所以你写的表项已被清空。交给每台宿主机上的守护进程吧：flanneld。',
      action: '启动 flanneld',
      result:
        '每个 flanneld 选一个空闲子网，向共享存储 etcd 写入一份租约：子网、隧道设备的 MAC 地址和宿主机地址。它还 watch 其他租约，把每份变成三条表项。租约不续约就会过期，表项也随之删除。',
    },
    etcd: {
      title: 'etcd 宕机',
      text: '看看 ping 包走的路：既不经过 flanneld，也不经过 etcd，全由内核转发。表项写好之后，还需要它们吗？',
      action: '停止 etcd',
      result:
        '表项还在，所以 Pod 照常通信，只是变更传不出去。试一试：趁 etcd 宕机，给 host2 换一个 MAC 地址，然后点 etcd 重新启动它。',
    },
    outside: {
      title: '访问外部',
      text: `Pod 也要访问没有隧道的机器。这里 pod1.1 ping 路由器 \`${values.router}\`。ping 包到了，但应答是发给 Pod 的，而路由器不认识 Pod。`,
      action: '开启地址伪装',
      result: `host1 把源地址换成自己的 \`${values.sender}\`，收到应答再换回来。这叫地址伪装（masquerade）。规则由 flanneld 写入，内核只对离开 Pod 网络的包使用它。`,
    },
    userspace: {
      title: '在用户态做同样的事',
      text: '到目前为止，信封都是内核加的。普通程序也能做到：TUN 设备把 Pod 的包交给它，它再通过 UDP 套接字发出去。',
      action: '交给程序来做',
      result:
        '这个程序就是 flannelette。它承担 flanneld 的工作，自己保存表项，加上同样的信封。每个包都经过它，所以它能把每一步展示给你看。练习里把它叫作引擎，把它的设备叫作 `flannel.N`。',
    },
    summary: {
      title: '从租约到数据包',
      text: 'flanneld 创建隧道设备，选定子网，发布租约。它把其他宿主机的租约变成表项，并设置地址伪装。使用 VXLAN 时，它不转发任何包，转发的是内核。它也不负责接入 Pod，那是 CNI 插件在 Pod 启动时做的。图中相同的值用相同的颜色。',
      action: '开始第一道练习',
    },
  }),
  commands: '在真实的宿主机上查看：',
  outcome: {
    answered: 'ping 通了。',
    fragmented: (lengths) => `ping 通了。它被拆成 ${lengths.join(' 字节和 ')} 字节的分片。`,
    lost: { request: 'ping 包丢了。', reply: '应答丢了。' },
    tooLong: '它超过了 Pod 的 MTU，而 DF 禁止分片。',
    causes: (name) => ({
      pod: `${name} 还没有接入网络。`,
      route: `${name} 没有对应的路由。`,
      router: '路由器没有通往 Pod 的路由。',
      arp: `${name} 查不到下一跳的 MAC 地址。`,
      fdb: `${name} 查不到这个 MAC 在哪台宿主机上。`,
      tunnel: `${name} 已经不用这个 MAC 地址了。`,
    }),
  },
  picture: {
    wire: '网线',
    knows: '只认识',
    anyOther: '其他',
    empty: '空',
    masquerade: '地址伪装',
    podSource: 'Pod',
    program: '用户态程序',
    lease: (host) => `${host} 的租约`,
    storeStopped: 'etcd 宕机',
    stopStore: '停止',
    startStore: '启动',
    newMac: '换一个 MAC 地址',
    deleteRow: '删除表项',
    restoreRow: '恢复表项',
    follow: '跟着包走',
  },
  packet: {
    caption: (leg, place) => `${leg}位于：${place}`,
    legs: { request: 'ping 包', reply: '应答' },
    places: {
      pod: 'Pod',
      veth: 'veth',
      bridge: 'cni0',
      route: '路由表',
      arp: 'ARP',
      fdb: 'FDB',
      tunnel: 'flannel.1',
      engine: 'flannelette',
      nic: 'eth0',
      underlay: '网线',
      router: '路由器',
    },
    innerEthernet: '以太网',
    linkEthernet: '以太网（每段链路重写，第一段从 host1 到路由器）',
    origins: {
      outerSource: '这是发送方宿主机 `eth0` 的地址。',
      outerDestination: '这个值来自 FDB 表项。路由器只看这一个目的地址。',
      port: '所有宿主机的 `flannel.1` 都设为这个端口。源端口可以是任意端口。',
      vni: '这是 `flannel.1` 的设置，所有宿主机必须一致。',
      sourceMac: '这是发送方宿主机 `flannel.1` 的 MAC 地址。',
      destinationMac: '这个值来自 ARP 表项，是对端 `flannel.1` 的 MAC 地址。',
      source: 'Pod 写上自己的地址，隧道不会改动它。',
      destination: '这是 Pod 写的。宿主机按这个地址选择路由。',
    },
  },
  length: {
    slider: 'ping 包的长度',
    podMtu: (bytes) => `${bytes}：Pod 的 MTU`,
    linkMtu: (bytes) => `${bytes}：底层网络的 MTU`,
    forbidFragments: '总是设置 DF，相当于',
    fits: '字节，装得下',
    tooLong: '字节，装不下',
  },
  summary: {
    lease: { title: 'etcd 中 host2 的租约', text: 'host1 上的 flanneld 把它变成三条表项。' },
    route: { title: 'host1 上的路由', text: '由 Pod 所在的子网查到下一跳。' },
    arp: { title: 'ARP 表项', text: '由下一跳查到内层帧的目的 MAC 地址。' },
    fdb: { title: 'FDB 表项', text: '由 MAC 地址查到外层目的地址。' },
    packet: '底层网络上的包',
    print: '打印本页',
  },
}
