// The texts of the lease story.
import type { TranslatedTexts } from '../translation.ts'

export const leases: TranslatedTexts['leases'] = {
  chapters: ({ subnet, lifeHours, marginHours }) => ({
    before: {
      title: '新的宿主机',
      text: '所有宿主机共用一个数据库，称为存储，这里是 etcd。每台宿主机在其中有一份租约，记着它的 Pod 子网、它自己的地址，以及它那一端隧道设备的 MAC 地址。host3 是新来的，只知道存储在哪里。',
    },
    config: {
      title: '读取配置',
      text: 'host3 读取管理员事先写好的网络配置。配置指定了所有 Pod 所在的网段，以及用哪种后端传送数据包。',
    },
    lease: {
      title: '申请子网',
      text: `host3 从空闲子网中随机选出一个：\`${subnet}\`，然后写入租约。只有这个子网在此期间没被别的宿主机占用，存储才会接受这次写入。`,
    },
    file: {
      title: '写 subnet.env',
      text: 'host3 读取其他租约，填好自己的表项，然后写出 `subnet.env`。负责为新 Pod 接入网络的 CNI 插件从这个文件读取子网和 MTU。下一页是其他宿主机在这期间做的事。',
    },
    watch: {
      title: '收到 watch 通知',
      text: 'host1 和 host2 一直在监听（watch）存储，所以存储会把新租约推送给它们，通常只需几毫秒。它们各自据此生成三条表项：路由、ARP 和 FDB。现在可以访问 host3 上的 Pod 了。',
    },
    renew: {
      title: '续约',
      text: `租约的有效期是 ${lifeHours} 小时。${lifeHours - marginHours} 小时后，每台宿主机重写自己的租约，有效期重新计算。表项没有任何变化。`,
    },
    away: {
      title: 'etcd 宕机',
      text: '数据包从不经过 etcd。每台宿主机都保留着自己的表项，所以 Pod 之间照常通信。只有变更需要等待：新宿主机无法加入，租约也无法续约。',
    },
    expire: {
      title: '过期',
      text: '存储恢复了，但 host3 已经关机，不再续约。它的租约到期后被存储删除。其他宿主机收到 watch 通知，三条表项随之删除，子网重新空闲。在 Kubernetes 中，租约是 Node 对象的一部分，Node 在，租约就在。',
    },
  }),
  isExample: '这是一个固定的示例，显示的不是你修改过的集群。',
  picture: {
    label: '存储与宿主机',
    store: 'etcd 中的租约',
    storeAway: '✗ etcd 已宕机',
    clock: (hours) => `第 ${hours} 小时`,
    hoursLeft: (hours) => `剩 ${hours} 小时`,
    expired: '已过期',
    calls: { read: '读取', write: '写入', watch: 'watch 通知', renew: '续约', unanswered: '无响应' },
    knows: '已有表项：',
    knowsNothing: '没有表项',
    off: '已关机',
    answered: 'ping 有应答',
    unanswered: '没有应答',
    config: '网络配置',
    lease: 'host3 的租约',
    file: '在 host3 上',
    tables: 'host1 的表项',
    route: '路由表',
    arp: 'ARP 表',
    fdb: 'FDB 表',
    added: '新增：',
    removed: '已删除：',
  },
}
