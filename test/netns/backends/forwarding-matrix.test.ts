// Some rows of the forwarding matrix; test/long tests all of them.
import { describeForwarding, FORWARDING_CASES } from '../../support/scenarios/forwarding-matrix.ts'

const SHORT = FORWARDING_CASES.filter(({ name, family, peer }) => {
  return name === 'udp' || (name === 'dual' && family === 'ipv6' && peer === 'kernel')
})

for (const row of SHORT) describeForwarding(row, 1)
