// The texts around the views: tabs, display settings, language.
import type { frame as english } from '../en/frame.ts'
import type { Translation } from '../translation.ts'

export const frame: Translation<typeof english> = {
  views: {
    map: { title: '全景图', question: '一个数据包走的是哪条路？' },
    tour: { title: '学习', question: 'Overlay 网络是怎样工作的？' },
    exercises: { title: '练习', question: '你能找出故障吗？' },
    backends: { title: '后端对比', question: '同一个 ping，三种后端有什么不同？' },
    leases: { title: '租约', question: '宿主机是怎样互相发现的？' },
    journey: { title: '逐步解析', question: '一个数据包依次经历了什么？' },
    why: { title: '诊断', question: '数据包能到达吗？如果不能，原因是什么？' },
    tables: { title: '转发表', question: '宿主机怎么知道该把数据包发往哪里？' },
    traffic: { title: '流量', question: 'Overlay 网络上有多少流量？丢了哪些包？' },
    topology: { title: '拓扑', question: 'Pod 和宿主机是怎样连接的？' },
  },
  explore: '探索',
  lookCloser: '细看：',
  backToMap: '← 返回全景图',
  kinds: { lab: '实验环境', node: '节点' },
  simulation: '演练场',
  viewsLabel: '视图',
  controlsLabel: '控制面板',
  reading: '正在读取集群…',
  largeText: '大字号',
  dark: '深色',
  translationNote: '中文由 AI 模型翻译，未经人工校对；如有出入，以英文为准。',
}
