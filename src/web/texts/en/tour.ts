// The texts of the tour. Its reader knows IP and Ethernet: each other term is explained where it first occurs.

/** What the packets of the tour have shown. */
export interface TourValues {
  /** The address of pod2.1, and that of host2 on the underlay. */
  readonly pod: string
  readonly host: string
  /** The rows of host1 that lead to host2. */
  readonly subnet: string
  readonly nextHop: string
  readonly mac: string
  readonly linkMtuBytes: number
  readonly podMtuBytes: number
  /** The lengths of the tunnel's headers, and their sum. */
  readonly bytes: Readonly<Record<'ipv4' | 'udp' | 'vxlan' | 'ethernet' | 'all', number>>
}

export const tour = {
  invitation: 'New to overlay networks?',
  start: 'Take the tour',
  guide: { pages: 'Pages', page: 'Page', previous: 'Back', next: 'Next' },
  predict: 'Predict:',
  right: 'Right.',
  wrong: (choice: string) => `Not “${choice}”.`,
  stops: ({ pod, host, subnet, nextHop, mac, linkMtuBytes, podMtuBytes, bytes }: TourValues) => ({
    tunnel: {
      title: 'Two networks',
      setting:
        'A pod is a container with its own IP address. The network between the hosts, the underlay, has no routes to pods. Yet pod1.1 can ping pod2.1.',
      question: 'Which destination address does the packet carry on the underlay?',
      choices: { a: `Only that of pod2.1, ${pod}`, b: `Only that of host2, ${host}`, c: 'Both' },
      answer: `It carries both. host1 puts the pod’s packet inside a UDP packet for \`${host}\`, and host2 takes it out again. The underlay reads only the outer address. This tunnel is called VXLAN, and the network of the pods is an overlay.`,
    },
    arp: {
      title: 'The ARP table',
      setting: `Each host has a subnet for its pods, and one end of the tunnel, or VTEP: the device \`flannel.1\`. On host1, the route to \`${subnet}\` has the next hop \`${nextHop}\`. A frame needs a MAC address.`,
      question: 'Whose MAC does the ARP table give for this next hop?',
      choices: { a: 'That of pod2.1', b: 'That of flannel.1 on host2', c: 'That of eth0 on host2' },
      answer: `ARP maps the next hop to the MAC of the other end of the tunnel: \`${nextHop}\` → \`${mac}\`. This MAC goes into the inner Ethernet header. No ARP request was sent: flannel wrote the row in advance.`,
    },
    fdb: {
      title: 'The FDB',
      setting:
        'The frame now has the MAC of `flannel.1` on host2. In a switch, the forwarding database (FDB) maps a MAC to a port. The tunnel has an FDB too.',
      question: 'To what does the FDB map this MAC?',
      choices: { a: 'To the IP address of host2', b: 'To the IP address of pod2.1', c: 'To the MAC of eth0 on host2' },
      answer: `The FDB maps the MAC of a tunnel end to the underlay address of its host: \`${mac}\` → \`${host}\`. That becomes the outer destination. So three rows lead to a host: route (subnet → next hop), ARP (next hop → MAC), FDB (MAC → host).`,
    },
    mtu: {
      title: 'The MTU',
      setting: `The MTU of a link is the length of the largest IP packet that it carries. Pods have the same MTU as \`flannel.1\`: ${podMtuBytes} bytes. pod1.1 now sends a packet of that length.`,
      question: 'How long is the IP packet on the underlay?',
      choices: {
        a: `${podMtuBytes} bytes`,
        b: `${podMtuBytes + bytes.ipv4} bytes`,
        c: `${podMtuBytes + bytes.all} bytes`,
      },
      answer: `It has ${podMtuBytes + bytes.all} bytes. The tunnel adds ${bytes.all}: ${bytes.ipv4} for the outer IP header, ${bytes.udp} for UDP, ${bytes.vxlan} for VXLAN and ${bytes.ethernet} for the inner Ethernet header. The underlay has an MTU of ${linkMtuBytes}, not counting its own Ethernet header. That is why pods get ${linkMtuBytes} − ${bytes.all} = ${podMtuBytes}.`,
    },
    hostGw: {
      title: 'Without a tunnel',
      setting: `VXLAN is one of flannel’s backends. The backend \`host-gw\` adds no header: the next hop is the other host itself, and pods keep the MTU ${linkMtuBytes}. So pod1.1 reaches pod2.1 here. But host3 is behind a router.`,
      question: 'What becomes of a ping to pod3.1?',
      choices: { a: 'The router passes it on to host3', b: 'It is lost', c: 'host1 uses a tunnel for it' },
      answer:
        'It is lost. Without a tunnel, only the MAC of the frame names the other host, and a frame does not cross a router. The router sees the address of a pod, and has no route to it. So `host-gw` needs all hosts on one link. VXLAN does not: its outer IP header names the host.',
    },
    join: {
      title: 'A new host',
      setting:
        'Back to VXLAN. All hosts share a database, etcd. host3 is new. It has taken a free subnet, and written a lease to etcd: that subnet, its address, and the MAC of its `flannel.1`.',
      question: 'How does host1 get its three rows for host3?',
      choices: { a: 'It asks by broadcast', b: 'host3 sends them to every host', c: 'etcd sends it the lease' },
      answer:
        'Every host watches etcd, which sends it each new lease at once. The lease has all that the three rows need. They are there before the first packet, so nothing is broadcast.',
    },
    outage: {
      title: 'etcd is down',
      setting: 'The hosts made these rows from the leases in etcd. Now no host can reach it.',
      question: 'Which running pods can still talk to each other?',
      choices: { a: 'All', b: 'Only those on one host', c: 'None' },
      answer:
        'All of them. Packets never pass through etcd, and each host keeps its rows for as long as the outage lasts. Only changes must wait: no new host can join, and no lease can be renewed.',
    },
  }),
  end: {
    title: 'Your turn',
    text: 'Press Play to follow the whole way. Here flannelette’s engine, an ordinary program, does the work of the tunnel. In each exercise one thing on this way is broken: send packets, see where they stop, and repair it.',
    exercise: 'Start the first exercise',
    backends: 'Compare three backends',
    leases: 'Follow a lease to its end',
  },
}
