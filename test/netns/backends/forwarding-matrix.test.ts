// Some rows of the forwarding matrix; test/long tests the others.
import { describeForwarding, FORWARDING_CASES, isShortCase } from '../../support/scenarios/forwarding-matrix.ts'

for (const row of FORWARDING_CASES) {
  if (isShortCase(row)) describeForwarding(row)
}
