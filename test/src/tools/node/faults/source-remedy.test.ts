// The advice about a rejected source, while its cause lasts and after it has gone.

import { expect, test } from 'vitest'
import { remedyText } from '../../../../../src/base/remedy.ts'
import { currentRejections } from '../../../../../src/model/status/notices.ts'
import { sourceRemedy } from '../../../../../src/tools/node/faults/source-remedy.ts'
import { peer } from '../../../../support/commands/doctor-facts.ts'

const PEERS = [
  peer(2, { publicIp: '192.0.2.12', ipv6Subnet: 'fd00:244:2::/64', publicIpv6: '2001:db8::12' }),
  peer(3, { publicIp: '192.0.2.13' }),
]

test.for([
  ['unknown-peer', '192.0.2.12', '10.244.2.0'],
  ['unknown-peer', '192.0.2.12', '10.244.9.2'],
  ['unknown-peer', '2001:db8::12', 'fd00:244:2::5'],
  ['inner-source-spoofed', '192.0.2.12', '10.244.2.7'],
  ['inner-source-spoofed', '2001:db8::12', 'fd00:244:2::5'],
] as const)(
  '%s from %s with %s inside is no warning once the lease is in use',
  ([reason, outerSource, innerSource]) => {
    const offenders = [{ reason, outerSource, innerSource, packets: 3, lastSeen: 'now' }]
    expect(currentRejections({ offenders, peers: PEERS })).toEqual([])
    expect(currentRejections({ offenders, peers: [] })).toEqual(offenders)
  },
)

test.for([
  ['unknown-peer', '198.51.100.1', '10.244.2.7', '--public-ip 198.51.100.1 --iface 192.0.2.12'],
  ['unknown-peer', '198.51.100.1', '10.244.9.2', 'block 198.51.100.1'],
  ['inner-source-spoofed', '192.0.2.13', '10.244.2.7', '--source-allow 10.244.2.7/32'],
  ['inner-destination-foreign', '192.0.2.12', '10.244.2.7', 'an outdated lease or a wrong route'],
] as const)('%s from %s with %s inside keeps its remedy', ([reason, outerSource, innerSource, remedy]) => {
  expect(remedyText(sourceRemedy({ reason, outerSource, innerSource }, PEERS))).toContain(remedy)
})
