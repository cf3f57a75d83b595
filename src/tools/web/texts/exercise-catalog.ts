// The texts of the exercises. The lab and the playground show the same ones, so they name no host, address or command,
// and this file imports nothing.

/** In the order of difficulty. */
export const EXERCISE_NAMES = ['port', 'lease', 'vni', 'mac', 'spoof', 'mtu', 'fdb', 'checksum'] as const
export type ExerciseName = (typeof EXERCISE_NAMES)[number]

export interface ExerciseText {
  /** The symptom, not the cause. */
  readonly title: string
  /** What the users of the cluster report. */
  readonly story: string
  /** Asked before the learner looks, so it names no cause either. `answer` is an index into `choices`. */
  readonly prediction: {
    readonly question: string
    readonly choices: readonly [string, string, string]
    readonly answer: number
  }
  /** Where to look, what to compare, what to change. */
  readonly hints: readonly [string, string, string]
  /** The cause; shown with the solution. */
  readonly explanation: string
  /** True if the fault lies in the kernel's VXLAN device, which the playground does not have. */
  readonly needsKernel?: true
}

export const EXERCISES: Readonly<Record<ExerciseName, ExerciseText>> = {
  port: {
    title: 'The host answers, its pods do not',
    story: 'One host was hardened last night. It still answers pings, but no pod of another host reaches its pods.',
    prediction: {
      question: 'A pod of that host pings a pod of another host. What is lost?',
      choices: ['the request', 'the reply', 'nothing'],
      answer: 1,
    },
    hints: [
      'Trace a ping in each direction. Which host sends packets and never receives one?',
      'No daemon counts a drop. What can discard a datagram before it reaches the socket?',
      'A firewall drops the UDP port of the tunnel in the input of one host. Open it.',
    ],
    explanation:
      'A firewall dropped incoming datagrams for UDP port 8472. Each direction of a tunnel is a separate flow to ' +
      'that port, so the host could send and not receive.',
  },
  lease: {
    title: 'It worked until this morning',
    story: 'Nothing was changed today, yet the pods of one host are unreachable. An alert was ignored yesterday.',
    prediction: {
      question: 'A pod pings a pod of that host. How far does the request get?',
      choices: ['it never leaves its own host', 'to the other host', 'to the other pod'],
      answer: 0,
    },
    hints: [
      'Trace a ping to each host. At which step does it end?',
      'Compare the peers of all hosts. Which subnet is missing, and where do peers come from?',
      'One host could not renew its lease. It has to write its lease to the store again.',
    ],
    explanation:
      'A host lost its store, and a day later its lease expired. Its peers removed the subnet from their tables, so ' +
      'they had no route to it and refused its packets.',
  },
  vni: {
    title: 'Everything arrives, nothing is delivered',
    story: 'One host was reinstalled with the files of another cluster. Its daemon runs, but its pods are isolated.',
    prediction: {
      question: 'Which tunnel packets are dropped?',
      choices: ['those to that host', 'those from that host', 'both'],
      answer: 2,
    },
    hints: [
      'Trace a ping. Which host drops it, and for what reason?',
      'Compare the eight bytes of the VXLAN header in packets of different senders.',
      'One host has another VNI in its network config. Give it the VNI of the others.',
    ],
    explanation:
      'One host used another VNI. The VNI names the overlay that a frame belongs to, and a VTEP drops the frames of ' +
      'every overlay but its own.',
  },
  mac: {
    title: 'Back from the backup',
    story: 'The store was restored from an old backup. One host has not reconnected, and its pods get no packets.',
    prediction: {
      question: 'A pod pings a pod of that host. Who drops the request?',
      choices: ['the sending host', 'the underlay', 'the receiving host'],
      answer: 2,
    },
    hints: [
      'Trace a ping. Which header does the host that drops it object to?',
      'Compare the inner Ethernet destination with the VTEP MAC of the receiver. Where did the sender learn it?',
      'The lease of one host has a VTEP MAC that the host does not have. Correct the lease.',
    ],
    explanation:
      'A lease held a stale VTEP MAC. Peers copy it into the inner Ethernet header, and the receiver drops a frame ' +
      'for another MAC as any network card does.',
  },
  spoof: {
    title: 'Refused by every peer',
    story: 'An operator experimented with addresses on one host. Since then the other hosts refuse its pod traffic.',
    prediction: {
      question: 'Would a ping work if the receivers accepted these packets?',
      choices: ['yes', 'no, the request would be lost', 'no, the reply would be lost'],
      answer: 2,
    },
    hints: [
      'Find the hosts that count drops. Who sent the packets that they dropped?',
      'Compare the inner source address with the lease of the sending host.',
      'Packets leave one host with a source outside its subnet. Repair the sender, and keep the source check.',
    ],
    explanation:
      'Packets left a host with an inner source outside its lease, and the source check of its peers dropped them. ' +
      'Without the check they would arrive, and the replies would go to the false address.',
  },
  mtu: {
    title: 'Small pings yes, web pages no',
    story: 'One host moved behind a new link. Pings work and connections open, but downloads from its pods hang.',
    prediction: {
      question: 'Which packets are lost?',
      choices: ['all TCP packets', 'large packets', 'replies'],
      answer: 1,
    },
    hints: [
      'Ping with different sizes. What is the largest packet that gets an answer?',
      'Compare the size of a packet in the pod with its size on the underlay. What does the tunnel add?',
      'A link drops large packets without an ICMP error. The MTU of the overlay must be 50 bytes below its limit.',
    ],
    explanation:
      'A link carried smaller packets than the hosts assumed, and sent no ICMP error, so path MTU discovery failed. ' +
      'A handshake is small and passes. A full segment with 50 bytes of tunnel headers does not.',
  },
  fdb: {
    title: 'Two hosts that cannot talk',
    story: 'A clean-up script ran on a host. Now the pods of two hosts reach the third, but not each other.',
    prediction: {
      question: 'A pod of the kernel host pings the pod that it cannot reach. How far does the request get?',
      choices: ['it never leaves its own host', 'to the other host', 'to the other pod'],
      answer: 0,
    },
    hints: [
      'Capture on the tunnel device and on eth0 of both hosts. Where is a packet seen last?',
      'Follow the kernel: the route gives a next hop, the neighbour table its MAC, the FDB the host for that MAC.',
      'The kernel host lacks the FDB row of one peer, and its daemon hangs. Add the row.',
    ],
    explanation:
      'The FDB of a kernel host had no row for the VTEP MAC of a peer, so the VXLAN device had no outer destination. ' +
      'A running daemon restores such a row. This one was stopped.',
    needsKernel: true,
  },
  checksum: {
    title: 'Ping works, TCP does not',
    story: 'One host got a new network card. Its pods answer pings of every size, but no connection to them opens.',
    prediction: {
      question: 'A pod of that host opens a connection to a pod of another host. Who discards its first segment?',
      choices: ['its own host', 'the other host', 'the other pod'],
      answer: 2,
    },
    hints: [
      'Trace a handshake. Which segment is delivered and never answered?',
      'Compare its steps with those of a segment from a healthy host. Who should have completed the segment?',
      'The card of the kernel host gets inner checksums wrong. Turn checksum offload off on the tunnel device.',
    ],
    explanation:
      'The kernel left inner TCP checksums to a card that completes them wrongly inside a tunnel. ICMP checksums are ' +
      'always computed in software. Without offload on the tunnel device, those of TCP are too.',
    needsKernel: true,
  },
}
