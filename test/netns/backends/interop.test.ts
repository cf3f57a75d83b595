// Userspace and kernel VXLAN hosts in one network. test/long has all pairs of settings, and measures rates.
// @module-tag daemon
// @module-tag vxlan
// @module-tag ethtool
// @module-tag iperf3
// @module-tag socket-buffers
import { describeInterop, FROM_KERNEL, TO_KERNEL } from '../../support/scenarios/interop.ts'

describeInterop({ underlay: 'veth', udpChecksum: true, directions: [FROM_KERNEL, TO_KERNEL], measuresRates: false })
