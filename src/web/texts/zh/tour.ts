// The texts of the tour.
import type { tour as english } from '../en/tour.ts'
import type { Translation } from '../translation.ts'

export const tour: Translation<typeof english> = {
  invitation: '第一次接触 Overlay 网络？',
  start: '开始导览',
  guide: { pages: '翻页', page: '页面', previous: '上一页', next: '下一页' },
  predict: '先猜一猜：',
  right: '答对了。',
  wrong: (choice) => `不是“${choice}”。`,
  stops: ({ pod, host, subnet, nextHop, mac, linkMtuBytes, podMtuBytes, bytes }) => ({
    tunnel: {
      title: '两个网络',
      setting:
        'Pod 是拥有独立 IP 地址的容器。宿主机之间的网络叫底层网络，其中没有通往 Pod 的路由。但 pod1.1 却能 ping 通 pod2.1。',
      question: '数据包在底层网络上带着哪个目的地址？',
      choices: { a: `只有 pod2.1 的地址 ${pod}`, b: `只有 host2 的地址 ${host}`, c: '两个都有' },
      answer: `两个都有。host1 把 Pod 的数据包封装进一个发往 \`${host}\` 的 UDP 包，host2 再把它取出来。底层网络只看外层地址。这种隧道叫 VXLAN，Pod 所在的网络叫 Overlay 网络。`,
    },
    arp: {
      title: 'ARP 表',
      setting: `每台宿主机都有一个供 Pod 使用的子网，还有隧道的一端（VTEP）：\`flannel.1\` 设备。在 host1 上，通往 \`${subnet}\` 的路由，下一跳是 \`${nextHop}\`。要发出一帧，还需要 MAC 地址。`,
      question: 'ARP 表为这个下一跳给出谁的 MAC 地址？',
      choices: { a: 'pod2.1 的', b: 'host2 上 flannel.1 的', c: 'host2 上 eth0 的' },
      answer: `ARP 表把下一跳映射到隧道对端 VTEP 的 MAC 地址：\`${nextHop}\` → \`${mac}\`。这个地址写进内层以太网头部。这里没有发出 ARP 请求：表项是 flannel 事先写好的。`,
    },
    fdb: {
      title: 'FDB 表',
      setting:
        '现在，这一帧的目的地址是 host2 上 `flannel.1` 的 MAC 地址。在交换机里，转发数据库（FDB）把 MAC 地址映射到端口。隧道也有一张 FDB 表。',
      question: 'FDB 表把这个 MAC 地址映射到什么？',
      choices: { a: 'host2 的 IP 地址', b: 'pod2.1 的 IP 地址', c: 'host2 上 eth0 的 MAC 地址' },
      answer: `FDB 表把 VTEP 的 MAC 地址映射到它所在宿主机的底层网络地址：\`${mac}\` → \`${host}\`。这就是外层的目的地址。所以通往一台宿主机要三条表项：路由（子网 → 下一跳）、ARP（下一跳 → MAC）、FDB（MAC → 宿主机）。`,
    },
    mtu: {
      title: 'MTU',
      setting: `MTU 是一条链路能传送的最大 IP 包的长度。Pod 的 MTU 和 \`flannel.1\` 的一样，是 ${podMtuBytes} 字节。现在 pod1.1 发出一个正好这么长的数据包。`,
      question: '底层网络上的 IP 包有多长？',
      choices: {
        a: `${podMtuBytes} 字节`,
        b: `${podMtuBytes + bytes.ipv4} 字节`,
        c: `${podMtuBytes + bytes.all} 字节`,
      },
      answer: `它有 ${podMtuBytes + bytes.all} 字节。隧道增加 ${bytes.all} 字节：外层 IP 头部 ${bytes.ipv4}，UDP ${bytes.udp}，VXLAN ${bytes.vxlan}，内层以太网头部 ${bytes.ethernet}。底层网络的 MTU 是 ${linkMtuBytes}（不含它自己的以太网头部）。所以 Pod 的 MTU 是 ${linkMtuBytes} − ${bytes.all} = ${podMtuBytes}。`,
    },
    hostGw: {
      title: '不用隧道',
      setting: `VXLAN 是 flannel 的后端之一。\`host-gw\` 后端不加任何头部：下一跳就是对端宿主机，Pod 的 MTU 仍是 ${linkMtuBytes}。图中 pod1.1 就是这样到达 pod2.1 的。但 host3 在路由器的另一边。`,
      question: '发往 pod3.1 的 ping 会怎样？',
      choices: { a: '路由器把它转发给 host3', b: '它会丢失', c: 'host1 改用隧道发送' },
      answer:
        '它会丢失。没有隧道时，只有帧的 MAC 地址指明对端宿主机，而帧过不了路由器。路由器看到的是 Pod 的地址，却没有通往它的路由。所以 `host-gw` 要求所有宿主机二层互通。VXLAN 没有这个要求：它的外层 IP 头部指明了宿主机。',
    },
    join: {
      title: '新的宿主机',
      setting:
        '回到 VXLAN。所有宿主机共用一个数据库 etcd。host3 是新来的。它选了一个空闲子网，并向 etcd 写入一份租约：这个子网、它的地址，以及它的 `flannel.1` 的 MAC 地址。',
      question: 'host1 怎样得到通往 host3 的三条表项？',
      choices: { a: '它用广播询问', b: 'host3 发给每台宿主机', c: 'etcd 把租约推送给它' },
      answer:
        '每台宿主机都在监听（watch）etcd，一有新租约，etcd 就立即推送。三条表项所需的信息都在租约里。表项在第一个数据包到来之前就已写好，所以不需要广播。',
    },
    outage: {
      title: 'etcd 宕机',
      setting: '宿主机的这些表项都是根据 etcd 中的租约生成的。现在所有宿主机都连不上它了。',
      question: '正在运行的 Pod 中，哪些还能互相通信？',
      choices: { a: '全部', b: '只有同一台宿主机上的', c: '都不能' },
      answer:
        '全部都能。数据包从不经过 etcd，不管故障持续多久，每台宿主机都保留着自己的表项。只有变更需要等待：新宿主机无法加入，租约也无法续期。',
    },
  }),
  end: {
    title: '轮到你了',
    text: '点“播放”可以看完整条路径。这里由 flannelette 的引擎（一个普通的用户态程序）完成隧道的工作。每道练习里，这条路径上都有一处故障：发送数据包，看它停在哪里，再把故障修好。',
    exercise: '开始第一道练习',
    backends: '对比三种后端',
    leases: '看一份租约的完整生命周期',
  },
}
