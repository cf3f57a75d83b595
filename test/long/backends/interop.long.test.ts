// Userspace and kernel VXLAN hosts in one network. The labs cover every pair of underlay, outer checksum, inner family and
// direction. The other drivers run over veth, which passes super-packets unchanged.
import { withRawSocket } from '../../support/host/raw-socket-here.ts'
import { describeInterop, FROM_KERNEL, TO_KERNEL, TO_USERSPACE } from '../../support/scenarios/interop.ts'

describeInterop({ underlay: 'veth', udpChecksum: true, family: 'ipv6', directions: [TO_KERNEL, FROM_KERNEL] })
describeInterop({ underlay: 'veth', udpChecksum: false, family: 'ipv4', directions: [FROM_KERNEL, TO_USERSPACE] })
describeInterop({ underlay: 'uso', udpChecksum: true, family: 'ipv4', directions: [FROM_KERNEL, TO_USERSPACE] })
describeInterop({ underlay: 'uso', udpChecksum: false, family: 'ipv6', directions: [TO_KERNEL] })
describeInterop({ underlay: 'wire', udpChecksum: true, family: 'ipv6', directions: [FROM_KERNEL, TO_USERSPACE] })
describeInterop({ underlay: 'wire', udpChecksum: false, family: 'ipv4', directions: [TO_KERNEL, FROM_KERNEL] })

/** The outer checksum is a setting of the kernel's device, so it changes only what that host sends. */
function describeDriver(driver: 'plain' | 'dgram' | 'raw'): void {
  describeInterop({ driver, underlay: 'veth', udpChecksum: true, directions: [TO_KERNEL, FROM_KERNEL, TO_USERSPACE] })
  describeInterop({ driver, underlay: 'veth', udpChecksum: false, directions: [FROM_KERNEL] })
}

describeDriver('plain')
describeDriver('dgram')
withRawSocket(() => describeDriver('raw'))
describeInterop({ driver: 'plain', underlay: 'wire', udpChecksum: false, directions: [TO_KERNEL] })
