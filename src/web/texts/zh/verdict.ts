// The texts around doctor's verdict on the page of a node.
import type { verdict as english } from '../en/verdict.ts'
import type { Translation } from '../translation.ts'

export const verdict: Translation<typeof english> = {
  label: 'doctor 的结论',
  checking: '正在检查本节点…',
  checkAgain: '重新检查',
  showOnMap: '在图中查看',
  checkedAt: (time) => `检查于 ${time}`,
  titles: { good: '未发现故障', bad: '故障', '!': '需要注意', '?': '检查不完整' },
  found: '发现',
  next: '下一步',
  details: '详情',
  otherFindings: (count) => `另有 ${count} 项发现`,
  severities: { error: '错误', warning: '警告', unseen: '未检查', note: '提示' },
  parts: {
    veth: 'Pod 的 veth',
    bridge: '网桥',
    route: '路由',
    arp: 'ARP 表项',
    fdb: 'FDB 表项',
    tunnel: '隧道设备',
    nic: '网卡',
    underlay: '底层网络或对端节点',
    connection: '有连接不通',
    tunnelFirewall: '防火墙（隧道的包）',
    firewall: '防火墙规则',
    daemon: '守护进程',
    lease: '租约或存储',
    cni: 'CNI 配置',
  },
  paths: {
    gateway: '网关',
    pod: 'Pod 之间',
    host: '宿主机到 Pod',
    peer: '其他节点',
    dns: 'DNS',
    api: 'API',
    published: '发布的端口',
  },
  results: { works: '通', fails: '不通', denied: '被策略拒绝', unknown: '无法确定', 'not-checked': '未检查' },
}
