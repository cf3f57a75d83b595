// Every kind of forwarding with every kind of peer: pings, a transfer, throughput, and what is specific to the kind.
import { describeForwarding, FORWARDING_CASES, isShortCase } from '../../support/scenarios/forwarding-matrix.ts'

for (const row of FORWARDING_CASES) {
  if (!isShortCase(row)) describeForwarding(row)
}
