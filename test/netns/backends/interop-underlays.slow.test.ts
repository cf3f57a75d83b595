// Userspace and kernel VXLAN hosts in one network, on underlays with other offloads than those of a plain veth.
// @module-tag daemon
// @module-tag vxlan
// @module-tag ethtool
// @module-tag iperf3
// @module-tag socket-buffers
import { describeInterop, FROM_KERNEL, TO_KERNEL } from '../../support/scenarios/interop.ts'

describeInterop({
  family: 'ipv6',
  underlay: 'uso',
  udpChecksum: false,
  directions: [FROM_KERNEL],
  measuresRates: false,
})
describeInterop({ underlay: 'wire', udpChecksum: true, directions: [TO_KERNEL], measuresRates: false })
