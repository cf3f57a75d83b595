// The fixed cases of the differential test: daemons deliver what the kernel's VXLAN delivers (test/README.md).
// @module-tag root
// @module-tag daemon
// @module-tag vxlan
// @module-tag ethtool
import { testFixedCases } from '../../support/differential/fixed-cases.ts'
import type { Situation } from '../../support/differential/situation.ts'

const CASES: Record<string, Situation> = {
  'fq_codel protects a ping from flows that overload the link': {
    link: 'slow with fq_codel',
    hosts: [],
    rounds: [
      ['pings', 'large datagrams'],
      ['pings', 'small datagrams'],
      ['pings', '8 TCP streams'],
    ],
  },
  'a small host loses nothing of a burst of small datagrams': {
    link: 'fast',
    hosts: ['256 MiB', 'one core'],
    rounds: [['UDP bursts']],
  },
  'a stale NAT entry does not block new connections to a daemon': {
    link: 'NAT with a late route',
    hosts: [],
    rounds: [['200 clients', '8 TCP streams']],
  },
  'a stale NAT entry does not block new connections to a kernel peer': {
    link: 'NAT with a late route',
    hosts: ['kernel peer'],
    rounds: [['200 clients', '8 TCP streams']],
  },
  'tunnel packets obey the MTU of the route to the peer': {
    link: 'smaller MTU',
    hosts: ['kernel peer'],
    rounds: [['one client', '8 TCP streams']],
  },
  'dead peers cost a live one nothing where send buffers are small': {
    link: 'fast',
    hosts: ['user namespace', 'dead peers'],
    rounds: [['pings']],
  },
  'a flow stays in order when some of its datagrams are fragmented': {
    link: 'fast',
    hosts: [],
    rounds: [['fragments']],
  },
  'TCP loses nothing on a clean link': {
    link: 'fast',
    hosts: [],
    rounds: [['large requests'], ['8 TCP streams']],
  },
  'connections find another path when an ECMP path dies': {
    link: 'ECMP with a dead path',
    hosts: [],
    rounds: [['200 clients']],
  },
  'a flow stays in order on a slow uplink where send buffers are small': {
    link: 'slow uplink',
    hosts: ['user namespace'],
    rounds: [['large datagrams']],
  },
}

testFixedCases(CASES, 'npm test -- --project slow test/netns/differential')
