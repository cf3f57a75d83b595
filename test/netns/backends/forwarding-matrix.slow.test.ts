// Some rows of the forwarding matrix; test/long tests the others.
// @module-tag daemon
// @module-tag vxlan
// @module-tag ethtool
// @module-tag iperf3
// @module-tag socket-buffers
import { describeForwarding, FORWARDING_CASES, isShortCase } from '../../support/scenarios/forwarding-matrix.ts'

for (const row of FORWARDING_CASES) {
  if (isShortCase(row)) describeForwarding(row)
}
