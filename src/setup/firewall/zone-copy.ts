// The devices of pods leave firewalld's default zone, whose open ports pods may use. firewalld cannot pass a packet on to a
// second zone, so our zone has a copy. The copy consists of rich rules in a range of priorities, which tells it from what the
// operator has added to our zone.

import { type Setting, without } from '../../host/firewall/firewalld-settings.ts'

const FIRST_PRIORITY = 24_800
const LAST_PRIORITY = 24_999
/** Matches no packet. A zone without it still has the copy of 0.12.0, which took each setting literally. */
const MARK = `rule priority="${LAST_PRIORITY}" family="ipv4" source address="127.0.0.1" drop`
const PORT_LISTS = ['service', 'port', 'source-port', 'protocol']

const priorityOf = (rule: string): number => Number(/^rule priority="(-?\d+)"/.exec(rule)?.[1] ?? 0)
/** Among the rules of one priority, those that deny come first. */
const orderOf = (rule: string): number => 2 * priorityOf(rule) + (/ accept( |$)/.test(rule) ? 1 : 0)
const isCopy = ({ value }: Setting) => priorityOf(value) >= FIRST_PRIORITY && priorityOf(value) <= LAST_PRIORITY

/** @param original the settings of the default zone @param present the settings of our zone, `object` */
export function planCopy(original: readonly Setting[], present: readonly Setting[], object: string) {
  const rules = without(original, present).flatMap(asRule)
  const orders = [...new Set(rules.map(orderOf))].sort((a, b) => a - b)
  const copies = rules.map((rule) => {
    const priority = Math.min(FIRST_PRIORITY + orders.indexOf(orderOf(rule)), LAST_PRIORITY)
    return rule.replace(/^rule( priority=\S+)?/, `rule priority="${priority}"`)
  })
  const wanted = [...copies, MARK].map((value): Setting => ({ object, list: 'rich-rule', value }))
  const isLiteralCopy = ({ list, value }: Setting) => PORT_LISTS.includes(list) || rules.includes(value)
  const isMarked = present.some(({ value }) => value === MARK)
  return { wanted, stale: without(present.filter(isMarked ? isCopy : isLiteralCopy), wanted) }
}

/** In the form in which firewalld lists it. */
function asRule({ list, value }: Setting): string[] {
  if (list === 'rich-rule') return / (accept|reject|drop)( |$)/.test(value) ? [value] : []
  if (list === 'service') return [`rule service name="${value}" accept`]
  if (list === 'protocol') return [`rule protocol value="${value}" accept`]
  const [port, protocol] = value.split('/')
  return PORT_LISTS.includes(list) ? [`rule ${list} port="${port}" protocol="${protocol}" accept`] : []
}
