// The other networks of the test of all pairs that have Docker.
import { NETWORKS } from '../../../support/pairs/choices.ts'
import { testNetworks } from '../../../support/pairs/try-network.ts'

testNetworks(NETWORKS.filter(({ isInCi, engine }) => !isInCi && engine === 'docker'))
