// Limits the rate of links with tbf and htb, which need no guest.
import { SITES } from './addresses.ts'
import { setOffloads, tcBatch } from './namespaces.ts'
import type { Network } from './network.ts'

const UPLINK_RATE = '3mbit'
const FLOW_QUEUES = 256
/** More than a small send buffer holds, so that the socket fills first. */
const FLOW_QUEUE_BYTES = 600_000
const IP_HEADER_BYTES = { ip: 20, ip6: 40 }

/** The small burst leaves GRO nothing to coalesce. The queue holds all that the traffic has in flight. */
export function deliverOneByOne({ router }: Network): void {
  tcBatch(
    router.namespace,
    SITES.map((site) => `qdisc add dev port${site} root tbf rate 100mbit burst 4k limit 32m`),
  )
}

/** Slows the client's interface, where waiting packets count against their socket. The source port selects the queue. */
export function limitUplink({ client, router, family }: Network): void {
  const filter = `filter add dev eth0 parent 1: prio 1 protocol ${family.name === 'ip' ? 'ip' : 'ipv6'}`
  const commands = [
    'qdisc add dev eth0 root handle 1: htb',
    `class add dev eth0 parent 1: classid 1:1 htb rate ${UPLINK_RATE}`,
    `${filter} handle 2: u32 divisor ${FLOW_QUEUES}`,
    `${filter} u32 match ${family.name} protocol 17 0xff hashkey mask 0x00ff0000 at ${IP_HEADER_BYTES[family.name]} link 2:`,
  ]
  for (let queue = 0; queue < FLOW_QUEUES; queue++) {
    const classId = `1:${(FLOW_QUEUES + queue).toString(16)}`
    commands.push(
      `class add dev eth0 parent 1:1 classid ${classId} htb rate 8kbit ceil ${UPLINK_RATE} quantum 1514`,
      `qdisc add dev eth0 parent ${classId} bfifo limit ${FLOW_QUEUE_BYTES}`,
      `${filter} u32 ht 2:${queue.toString(16)}: match u32 0 0 flowid ${classId}`,
    )
  }
  tcBatch(client.host, commands)
  // With GRO, veth has one receive queue, and so keeps the order of packets that htb releases on different CPUs.
  setOffloads(router.namespace, `port${client.number}`, 'gro on')
}
