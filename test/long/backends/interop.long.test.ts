// Userspace and kernel VXLAN hosts in one network: every underlay, with and without outer checksums, every direction, both
// families inside; and the other drivers over veth, which passes super-packets unchanged.

import { IP_FAMILIES } from '../../../src/base/ip-family.ts'
import { UNDERLAY_KINDS } from '../../../src/lab/plan.ts'
import { withRawSocket } from '../../support/host/raw-socket-here.ts'
import { DIRECTIONS, describeInterop } from '../../support/scenarios/interop.ts'

for (const underlay of UNDERLAY_KINDS) {
  for (const udpChecksum of [true, false]) {
    for (const family of IP_FAMILIES) {
      describeInterop({ family, underlay, udpChecksum, directions: DIRECTIONS, seconds: 2 })
    }
  }
}

/** With and without outer checksums. */
function describeDriver(driver: 'plain' | 'dgram' | 'raw'): void {
  for (const udpChecksum of [true, false]) {
    describeInterop({ driver, underlay: 'veth', udpChecksum, directions: DIRECTIONS, seconds: 1 })
  }
}

describeDriver('plain')
describeDriver('dgram')
withRawSocket(() => describeDriver('raw'))
