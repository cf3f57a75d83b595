// The texts of the map: its controls, one sentence for each stop, and the comparison of backends.
import type { map as english } from '../en/map.ts'
import type { Translation } from '../translation.ts'

export const map: Translation<typeof english> = {
  places: {
    pod: 'Pod',
    veth: 'veth pair',
    bridge: '网桥',
    route: '路由表',
    arp: 'ARP 表',
    fdb: 'FDB 表',
    tunnel: '隧道设备',
    engine: '转发引擎',
    nic: '网卡',
    underlay: '底层网络',
    router: '路由器',
  },
  controls: {
    play: '播放',
    pause: '暂停',
    replay: '重播',
    previous: '上一站',
    next: '下一站',
    slider: '位置',
    stop: (number) => `第 ${number} 站`,
  },
  stopLabel: '当前位置',
  onKernel: '内核态 VTEP 上用：',
  asRoutes: '把其中的对端写成路由：',
  noRow: '没有匹配的表项',
  rowsLabel: '表项',
  decisions: {
    'pod-gateway': ({ destination, gateway }) =>
      `\`${destination}\` 不在 Pod 所在的子网，所以 Pod 把帧发往网关 \`${gateway}\` 的 MAC 地址。`,
    'pod-neighbour': ({ destination }) => `\`${destination}\` 与 Pod 在同一子网，所以 Pod 把帧直接发往它的 MAC 地址。`,
    'veth-out': ({ pod, port }) =>
      `veth pair 相当于一根虚拟网线：${pod} 发出的帧原样出现在宿主机的 \`${port}\` 设备上。`,
    'veth-in': ({ pod, port }) => `帧从宿主机的 \`${port}\` 设备进入 veth pair，从 ${pod} 内的另一端出来。`,
    'bridge-up': ({ bridge }) =>
      `网桥 \`${bridge}\` 既是 Pod 的交换机，也是它们的网关：帧的目的 MAC 正是网桥自己，所以宿主机收下数据包并查路由。`,
    'bridge-across': ({ bridge, destination }) =>
      `网桥 \`${bridge}\` 把帧直接交换到 \`${destination}\` 所在的端口，不经过路由，也不经过隧道。`,
    'bridge-down': ({ bridge, destination }) =>
      `通过 ARP 查到 \`${destination}\` 的 MAC 地址，网桥 \`${bridge}\` 把新的帧发往该 Pod 的端口。`,
    'route-tunnel': ({ subnet, via, device }) =>
      `\`${subnet}\` 的路由指向 \`${device}\`，下一跳是 \`${via}\`，即对端宿主机的隧道端点（VTEP）。`,
    'route-network': ({ destination, subnet, device }) =>
      `\`${destination}\` 不在本机，\`${subnet}\` 的路由指向隧道设备 \`${device}\`。`,
    'route-direct': ({ subnet, via }) =>
      `\`${subnet}\` 的路由把对端宿主机 \`${via}\` 作为下一跳：两者二层互通，不需要隧道。`,
    'route-underlay': ({ destination, device }) =>
      `内核为 \`${destination}\` 选中的路由不属于 Overlay 网络，数据包从 \`${device}\` 发出，不经过隧道。`,
    'route-local': ({ destination, subnet, device }) =>
      `\`${destination}\` 属于 \`${subnet}\`，其路由指向 \`${device}\`，即本机 Pod 的网桥。`,
    'arp-vtep': ({ address, mac }) =>
      `ARP 表把 IP 映射到 MAC：下一跳 \`${address}\` 就是隧道端点（VTEP）\`${mac}\`。守护进程根据租约生成这类表项。`,
    'arp-link': ({ address }) => `通过 ARP 查到下一跳 \`${address}\` 的 MAC 地址；帧发往这个 MAC，IP 地址保持不变。`,
    fdb: ({ mac, peer }) =>
      `转发表（FDB）把 MAC 映射到宿主机：VTEP \`${mac}\` 在 \`${peer}\` 上，于是帧被封装进 VXLAN、UDP 和 IP 头部，发往该地址。`,
    'vxlan-out': ({ device }) => `内核的 VXLAN 设备 \`${device}\` 收下这个从 VTEP 发往 VTEP 的帧。`,
    'vxlan-in': ({ device, vni }) => `内核根据 VNI ${vni} 找到 \`${device}\`，由它去掉外层头部，收下内层帧。`,
    'tun-out': ({ device }) => `\`${device}\` 是 TUN 设备：它把不带以太网头部的 IP 包从内核交给用户态程序。`,
    'tun-in': ({ device }) => `程序把 Pod 的数据包写入 \`${device}\`，数据包由此回到内核。`,
    'ipip-out': ({ device, peer }) => `\`${device}\` 在数据包前再加一个 IP 头部，目的地址是 \`${peer}\`。`,
    'ipip-in': ({ device }) => `\`${device}\` 去掉外层 IP 头部。`,
    'wireguard-out': ({ subnet, peer }) =>
      `\`${subnet}\` 在对端 \`${peer}\` 的 AllowedIPs 中，所以 WireGuard 用该对端的密钥加密数据包。`,
    'wireguard-in': ({ peer }) => `WireGuard 解密数据包，并检查 \`${peer}\` 是否有权使用其中的源地址。`,
    'engine-lookup': ({ destination, subnet }) =>
      `转发引擎查找包含 \`${destination}\` 的租约，找到 \`${subnet}\`；下一个隧道端点（VTEP）就在持有它的宿主机上。`,
    'engine-wrap': ({ subnet, peer }) =>
      `\`${subnet}\` 的租约属于宿主机 \`${peer}\`，所以转发引擎给整个数据包加上外层头部，发往那里。`,
    'engine-unwrap': ({ peer }) => `转发引擎读取 \`${peer}\` 发来的数据包，检查后去掉隧道头部（解封装）。`,
    'nic-out': ({ device, nextHop }) => `帧从 \`${device}\` 发出，目的 MAC 是下一跳 \`${nextHop}\` 的。`,
    'nic-in-tunnel': ({ device }) => `\`${device}\` 收到发给宿主机自己的数据包，其端口或协议正是隧道所用的。`,
    'nic-in-plain': ({ device }) => `帧的目的 MAC 是本机的，所以 \`${device}\` 收下它；没有隧道头部需要去掉。`,
    underlay: ({ nextHop }) => `底层网络是宿主机之间的真实网络，它只看最外层的 MAC 地址，把帧送到 \`${nextHop}\`。`,
    router: ({ address }) =>
      `路由器只读最外层的 IP 头部，目的地址是 \`${address}\`；它把这一层的 TTL 减一，并改写 MAC 地址。`,
    cloud: ({ subnet, peer }) => `云路由器按守护进程维护的路由表转发：发往 \`${subnet}\` 的数据包交给 \`${peer}\`。`,
    deliver: ({ destination }) => `数据包到达 \`${destination}\`，不带任何隧道头部。`,
  },
  deaths: {
    unroutable: '没有通往目的地址的路由',
    'no-neighbour': 'ARP 找不到下一跳的 MAC 地址',
    'wrong-mac': '帧的目的 MAC 不是接收方的',
    'link-down': '链路不通',
    'not-forwarding': '转发已关闭',
    'cloud-address-check': '云平台只允许该实例用自己的地址收发数据包',
    'reverse-path': '通往源地址的路由不经过收到该包的设备',
    'no-daemon': '隧道设备后面没有运行中的引擎',
    refused: '包已到达，但未被接收',
    'no-fdb-entry': 'FDB 表里没有这个 MAC 所在的宿主机',
    'no-peer': 'WireGuard 的 AllowedIPs 和密钥不接受具有这一源地址和目的地址的数据包',
    ttl: 'TTL 已耗尽，路由环路就会造成这种情况',
    mtu: '数据包超过了 MTU',
    firewall: '防火墙拦截了数据包',
    lost: '数据包在底层网络中丢失',
    'port-closed': '没有程序监听隧道的端口',
    damaged: '校验和错误',
    unasked: '接收方没有发过对应的请求',
    other: '数据包没能继续前进',
  },
  dropped: (cause, counter) => `在这里被丢弃${counter && `（\`${counter}\`）`}：${cause}。`,
  droppedHere: '在这里被丢弃。',
  showCause: '显示原因',
  unknown: '此后的情况未知：数据包可能继续前进，也可能被丢弃。',
  outOfSight: '此后的情况未知：之后的路径从这里看不到。',
  evidence: {
    observed: '实际观测：转发引擎在这里记录了数据包。',
    derived: '根据宿主机当前的状态推导，并非实际观测。',
    unknown: '未知：既没有观测到，也无法推导。',
  },
  newMacs: '新的 MAC 地址',
  inside: {
    title: '转发引擎内的处理步骤和字节内容',
    nearest: '这一站没有转发引擎的步骤，下面显示最近的一步。',
  },
  legs: { request: '请求', reply: '应答' },
  ends: { delivered: '到达', dropped: '被丢弃', 'out-of-sight': '去向未知' },
  endsAt: {
    delivered: (stop) => `到达 ${stop}。`,
    dropped: (stop) => `在 ${stop} 被丢弃。`,
    'out-of-sight': (stop) => `${stop} 之后的情况未知。`,
  },
  nothingSent: '向某个 Pod 发送数据包，就能看到它的路径。',
  preview: '修改之后，上一个数据包如果重发，结果会是这样。',
  chooseEnds: '请选择数据包的起点和终点。',
  show: '显示',
  recorded: {
    title: '真实的数据包',
    about:
      '经过用户态转发引擎的数据包会出现在这里，可以查看其字节内容。“在两台宿主机之间丢失”是指第二个转发引擎没有收到数据包。在转发引擎之外，图中显示的是宿主机现在会如何处理该数据包。宿主机的状态可能已经改变，因此几秒钟之前的数据包，其路径只显示到最后一个转发引擎之后。要发送数据包，请运行：',
    start: '记录真实的数据包',
    ofDemo: (from, to) => `${from} 向另一台宿主机上的 Pod（容器）${to} 发送了一次真实的 ping。按“播放”跟踪它。`,
    isShown: '图中是在下方选中的真实数据包。',
    noEngine:
      '只有 flannelette 的转发引擎才记录数据包，而这里没有宿主机用它转发。要看真实的数据包，请 ping 一个 Pod，并运行某一站给出的 tcpdump 命令。',
  },
  backends: {
    switches: { hasRouter: '宿主机之间有路由器', directRouting: 'DirectRouting', isUserspace: '用户态 vxlan' },
    onWire: '在底层网络上',
    overhead: '封装开销',
    mtu: 'Pod 的 MTU',
    crossings: '内核态与用户态之间的切换（拷贝）次数',
    notes: {
      udp: '用户态程序把每个数据包封装进 UDP。这样可以跨越路由器，但在两台宿主机上，数据包都要拷贝到用户态再拷贝回来。',
      vxlan: '整个以太网帧被封装进 UDP。这样可以跨越路由器，因为路由器只看到宿主机的地址。',
      direct: '`DirectRouting` 发现对端宿主机与本机二层互通，于是像 host-gw 一样直接路由。MTU 仍按隧道计算。',
      fallback: '`DirectRouting` 发现通往对端宿主机的路上有路由器，于是选择隧道。',
      hostGw: '没有隧道：每台宿主机就是其 Pod 的网关。帧直接发往它的 MAC 地址，所以两台宿主机必须二层互通。',
      noLink: '下一跳与本机二层不通，内核拒绝添加这条路由。数据包只能走默认路由，而路由器并不认识 Pod 子网。',
    },
  },
}
