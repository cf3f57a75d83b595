// The condition of a node whose network card is the bottleneck. It is no fault, and has no remedy.
import { kind } from './kind.ts'

export const CARD_CONDITIONS = {
  'card-limited': kind({
    severity: 'notice',
    about: 'underlay',
    example: ['eth0', { megabitsPerSecond: 93 }],
    message: ({ megabitsPerSecond }, card) =>
      `the network card ${card} or its qdisc limits the rate: the tunnel sends about ${megabitsPerSecond} Mbit/s, and bulk transfers wait so that requests can go first; this is normal on a busy link`,
  }),
}
