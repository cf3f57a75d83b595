// The fixed cases of the differential test for which .ci/run has no time (test/README.md).
// @module-tag root
// @module-tag daemon
// @module-tag vxlan
// @module-tag ethtool
import { testFixedCases } from '../../support/differential/fixed-cases.ts'
import type { Situation } from '../../support/differential/situation.ts'

const CASES: Record<string, Situation> = {
  'new transfers work after a provider has blocked the used ports': {
    link: 'used ports blocked',
    hosts: [],
    rounds: [['20 transfers']],
  },
  'idle connections with keepalives stay on their paths': {
    link: 'fast',
    hosts: [],
    rounds: [['idle connections while unused paths die']],
  },
  'a SYN that a policy drops reorders no other flow': {
    link: 'slow uplink',
    hosts: ['dropped SYNs'],
    rounds: [['long two-way UDP']],
  },
  'few new requests share the queue of a UDP stream': {
    link: 'slow uplink',
    hosts: [],
    rounds: [['4 UDP streams', 'new requests']],
  },
  'packets that arrive one by one are neither lost nor reordered': {
    link: 'one by one',
    hosts: [],
    rounds: [['large requests'], ['8 TCP streams', 'two-way UDP', 'pings']],
  },
}

testFixedCases(CASES, 'npm test -- --project long test/long/dataplane/differential-cases')
