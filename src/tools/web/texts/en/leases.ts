// The texts of the lease story.

interface Values {
  /** Of host3. */
  readonly subnet: string
  readonly lifeHours: number
  readonly marginHours: number
}

export const leases = {
  chapters: ({ subnet, lifeHours, marginHours }: Values) => ({
    before: {
      title: 'A new host',
      text: 'All hosts share one database, the store. Here it is etcd. It holds a lease for each host: the subnet of its pods, its own address, and the MAC of its end of the tunnel. host3 is new, and knows only where the store is.',
    },
    config: {
      title: 'Read the config',
      text: 'host3 reads the network config, which an operator wrote once. It names the network of all pods, and the backend that carries their packets.',
    },
    lease: {
      title: 'Take a subnet',
      text: `host3 draws a free subnet at random: \`${subnet}\`. It writes its lease, but the store accepts that only if no other host has taken the subnet meanwhile.`,
    },
    file: {
      title: 'Write subnet.env',
      text: 'host3 reads the other leases and fills its tables. Then it writes `subnet.env`. From this file the CNI plugin, which connects new pods, takes their subnet and MTU. The next page shows what the other hosts do meanwhile.',
    },
    watch: {
      title: 'The watches fire',
      text: 'host1 and host2 watch the store, so it sends them the new lease, usually within milliseconds. Each makes three rows of it: route, ARP and FDB. Now the pods of host3 can be reached.',
    },
    renew: {
      title: 'Renew',
      text: `A lease lasts ${lifeHours} hours. After ${lifeHours - marginHours} hours each host writes its lease again, and the time starts over. No row changes.`,
    },
    away: {
      title: 'The store is down',
      text: 'Packets never pass through the store. Each host keeps its rows, so the pods go on talking. Only changes must wait: no new host can join, and no lease can be renewed.',
    },
    expire: {
      title: 'Expire',
      text: 'The store is back, but host3 was switched off and renews no more. Its lease runs out, and the store deletes it. The watches fire, the three rows go, and the subnet is free again. In Kubernetes a lease is part of the Node, and lasts as long as that.',
    },
  }),
  isExample: 'This is a fixed example. It does not show the cluster that you have changed.',
  picture: {
    label: 'The store and the hosts',
    store: 'Leases in etcd',
    storeAway: '✗ etcd is down',
    clock: (hours: number) => `hour ${hours}`,
    hoursLeft: (hours: number) => `${hours} h left`,
    expired: 'expired',
    calls: { read: 'read', write: 'write', watch: 'watch fires', renew: 'renew', unanswered: 'no answer' },
    knows: 'has rows for',
    knowsNothing: 'has no rows',
    off: 'switched off',
    answered: 'ping answered',
    unanswered: 'no answer',
    config: 'The network config',
    lease: 'The lease of host3',
    file: 'On host3',
    tables: 'The rows of host1',
    route: 'Route',
    arp: 'ARP',
    fdb: 'FDB',
    added: 'new:',
    removed: 'removed:',
  },
}
