// The texts of the simulated cluster: its actions and their outcomes, its faults, and its responses to `why`.
import type { LeftOutPeer } from '../../../../model/lease/peer-selection.ts'

export const simulation = {
  settings: {
    mtuBytes: (value: unknown) => `MTU ${value}`,
    vni: (value: unknown) => `VNI ${value}`,
    port: (value: unknown) => `port ${value}`,
    sourceCheck: (value: unknown) => `source check ${value}`,
    mac: (value: unknown) => `MAC ${value}`,
    subnet: (value: unknown) => `subnet ${value}`,
    publicIp: (value: unknown) => `public address ${value}`,
    lossPercent: (value: unknown) => `${value} % lost`,
    duplicatePercent: (value: unknown) => `${value} % duplicated`,
    reorderPercent: (value: unknown) => `${value} % reordered`,
    corruptPercent: (value: unknown) => `${value} % corrupted`,
    isBlocked: (value: unknown) => `tunnel port ${value ? 'blocked' : 'open'}`,
  },
  actions: {
    noChange: 'no change',
    allHosts: 'all hosts',
    leaseOf: (host: string) => `lease of ${host}`,
    expires: (host: string) => `the lease of ${host} expires`,
    renews: (host: string) => `${host} renews its lease`,
    sendsFrom: (pod: string, address: string) => `${pod} sends from ${address}`,
    handshake: 'handshake',
    send: (packets: string, size: string, mayFragment: boolean) =>
      `${packets}, ${size}${mayFragment ? ', DF clear' : ''}`,
  },
  outcomes: {
    answered: 'answered',
    noAnswer: 'no answer',
    someAnswered: (answered: number, count: number) => `${answered} of ${count} answered`,
    noTunnel: 'this traffic does not use the tunnel',
    failure: (leg: string, verdict: string) => `${leg} ${verdict}`,
    clauses: (clauses: readonly string[]) => clauses.join('; '),
  },
  conditions: {
    noLease: 'the store holds no lease of this host',
    leftOut: ({ subnet, detail }: LeftOutPeer) => `the lease for ${subnet} is left out: ${detail}`,
    offLink: (subnet: string, address: string) => `no route to ${subnet}: ${address} is not on the link of eth0`,
  },
  faults: {
    allLinks: 'all links',
    differs: (host: string, setting: string, other: string) => `${host} has ${setting}, unlike ${other}`,
    expired: (host: string) => `the lease of ${host} has expired`,
    wrongLease: (host: string, field: string) => `the lease of ${host} has the wrong ${field}`,
  },
  /** Why a packet ends outside an engine. */
  discards: {
    noHost: (address: string, isOfLease: boolean) => ({
      text: `no host has the address ${address}`,
      remedy: isOfLease
        ? 'Correct the public address in the lease.'
        : 'Send to an address that the Topology view shows.',
    }),
    linkMtu: (bytes: number, mtuBytes: number, innerBytes: number | null) => ({
      text: `${bytes} bytes exceed the link's MTU of ${mtuBytes}, and no ICMP error is sent`,
      remedy: innerBytes === null ? 'Raise the MTU of the link.' : `Lower the MTU of the hosts to ${innerBytes}.`,
    }),
    noPeer: (from: string, to: string) => ({
      text: `${to} accepts tunnel packets only from peers, and has no valid lease of ${from}`,
      remedy: `Restore the lease of ${from}.`,
    }),
    firewall: (port: number, from: string, to: string) => ({
      text: `the firewall of ${to} drops UDP port ${port} from ${from}`,
      remedy: `Open the firewall for packets that leave ${from} and enter ${to}.`,
    }),
    otherPort: (port: number, host: string, listening: number) => ({
      text: `the datagram is for port ${port}, and ${host} listens on ${listening}`,
      remedy: 'Give all hosts the same port.',
    }),
    senderMtu: (bytes: number, mtuBytes: number, sender: string) => ({
      text: `${bytes} bytes exceed the MTU ${mtuBytes} of ${sender}`,
      remedy: "Send a smaller packet, or clear the Don't Fragment (DF) flag.",
    }),
    /** `onLinkOf` is empty with a tunnel. */
    noRoute: (where: string, destination: string, onLinkOf: string) => ({
      text: `${where} has no route to ${destination}`,
      remedy: `Make sure that a host${onLinkOf && ` on the same link as ${onLinkOf}`} has a usable lease for the destination.`,
    }),
    outside: (address: string) => ({ text: `${address} lies outside the pod network` }),
    broadcast: (address: string) => ({ text: `${address} is a broadcast address, for which nothing answers` }),
    lost: (from: string, to: string) => ({ text: `the link from ${from} to ${to} loses it` }),
    noPod: (host: string, address: string) => ({ text: `no pod of ${host} has the address ${address}` }),
    damaged: (pod: string) => ({ text: `${pod} finds a wrong checksum` }),
    unasked: (pod: string) => ({ text: `${pod} gets a reply that it did not ask for` }),
  },
  why: {
    kernelDrops: 'the kernel drops the packet',
    healLink: 'Set the loss and corruption of the link to 0.',
    see: (page: string) => `See ${page} for the usual causes.`,
    remedies: {
      'no-route': 'Make sure that a host has a usable lease for the destination.',
      'too-big': "Send a smaller packet, or clear the Don't Fragment (DF) flag.",
      'vni-unknown': 'Give all hosts the same VNI.',
      'inner-destination-mac': "Put the address and the MAC of the destination's host into its lease.",
      'inner-source-mac': 'Give each host a different unicast MAC.',
      'unknown-peer': 'Make sure that the sending host has a lease with its public address.',
      'inner-source-spoofed': "Send from an address inside the sending host's subnet.",
      'inner-destination-foreign': "Correct the subnet in the receiving host's lease.",
    },
  },
}
