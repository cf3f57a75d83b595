// The terms that the map of a lab or a node explains.
import type { TranslatedTexts } from '../translation.ts'

export const glossary: TranslatedTexts['glossary'] = {
  newcomer: {
    question: '第一次接触 Pod 网络？',
    tour: '先看入门导览。',
    hint: '指向或轻点带下划线的词，可以查看它的含义。',
  },
  terms: {
    pod: { words: ['Pod'], meaning: 'Pod 是拥有独立 IP 地址的容器。' },
    veth: { words: ['veth'], meaning: 'veth pair 是一根虚拟网线，一头在 Pod 里，另一头在宿主机上。' },
    bridge: { words: ['网桥', 'cni0'], meaning: '网桥是一台虚拟交换机。网桥 `cni0` 把本机的 Pod 连到宿主机。' },
    routes: { words: ['路由表'], meaning: '路由告诉宿主机，发往某个网段的包该交给哪个设备或哪个下一跳。' },
    nextHop: { words: ['下一跳'], meaning: '下一跳是路由把数据包交给的那个邻居。' },
    tunnel: {
      words: ['隧道', 'flannel.1'],
      meaning: '隧道把 Pod 的包装进宿主机之间的包里传送。使用 VXLAN 时，隧道设备是 `flannel.1`。',
    },
    tun: { words: ['TUN'], meaning: 'TUN 设备不把包发到网线上，而是交给一个程序。' },
    engine: { words: ['转发引擎'], meaning: '转发引擎是 flannelette 的一部分，负责给数据包加上和去掉隧道头部。' },
    userspace: { words: ['用户态'], meaning: '用户态是普通程序运行的地方，在内核之外。' },
    vxlan: { words: ['VXLAN'], meaning: 'VXLAN 是一种隧道，把以太网帧装在 UDP 包里传送。' },
    vtep: { words: ['VTEP'], meaning: 'VXLAN 隧道端点是隧道在一台宿主机上的那一端，有自己的 MAC 地址。' },
    vni: { words: ['VNI'], meaning: 'VXLAN 网络标识符是 Pod 网络的编号。宿主机会丢弃 VNI 不同的包。' },
    mac: { words: ['MAC'], meaning: 'MAC 地址标识一段以太网链路上的一个设备。' },
    arp: { words: ['ARP'], meaning: 'ARP 表根据下一跳的 IP 地址给出它的 MAC 地址。' },
    fdb: { words: ['FDB'], meaning: '隧道的转发数据库记录每个 MAC 地址在哪台宿主机上。' },
    mtu: { words: ['MTU'], meaning: '最大传输单元是一个设备能传送的最大 IP 包长度，单位是字节。' },
    ttl: { words: ['TTL'], meaning: '生存时间是包里的一个计数器。每台路由器把它减 1，减到 0 就丢弃这个包。' },
    df: { words: ['DF'], meaning: '“禁止分片”标志：即使包对某条链路来说太大，也不允许拆分。' },
    icmp: { words: ['ICMP'], meaning: 'ICMP 是 ping 和 IP 差错报文使用的协议。' },
    nic: { words: ['eth0'], meaning: '`eth0` 是宿主机或 Pod 的网络接口。' },
    underlay: { words: ['底层网络'], meaning: '底层网络是宿主机之间真实的网络。' },
    lease: { words: ['租约'], meaning: '租约记录一台宿主机的 Pod 使用哪个子网，以及其他宿主机如何到达它。' },
  },
}
