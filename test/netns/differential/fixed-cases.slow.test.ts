// The fixed cases of the differential test: daemons deliver what the kernel's VXLAN delivers (docs/contributing.md).
// @module-tag root
// @module-tag daemon
// @module-tag vxlan
// @module-tag ethtool
import { test } from 'vitest'
import { kernelComparison } from '../../support/differential/compare.ts'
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
}

// A pattern for the names of the cases to run.
const SELECTED = new RegExp(process.env.FLANNELETTE_TEST_CASES ?? '')

const compareWithKernel = kernelComparison()

test.for(Object.entries(CASES).filter(([name]) => SELECTED.test(name)))('%s', ([name, situation], context) =>
  compareWithKernel(
    situation,
    `FLANNELETTE_TEST_CASES='${name}' npm test -- --project slow test/netns/differential`,
    context,
  ),
)
