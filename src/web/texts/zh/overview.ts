// The texts of the overview of a node's connections, in Chinese.
import type { overview as original } from '../en/overview.ts'
import type { Translation } from '../translation.ts'

export const overview: Translation<typeof original> = {
  title: '连接',
  starting: '正在开始抓包…',
  empty: '暂无连接。请重复失败的操作，它会出现在这里。',
  totals: (connections, failures) => `共 ${connections} 个，${failures} 个失败`,
  behind: '抓包跟不上流量，可能漏掉连接。请在节点的终端里使用过滤器：',
  connection: '客户端 → 服务',
  verdict: '结论',
  figures: { count: '数量', failed: '失败', roundTrip: '往返时间', retransmitted: '重传', wait: '最长等待' },
  showPath: '查看其路径',
  allRows: (count) => `显示 ${count} 行`,
  fewerRows: '收起',
}
