// The two networks of the test of all pairs that CI runs. try-network.ts says what each must do.
import { NETWORKS } from '../../../support/pairs/choices.ts'
import { testNetworks } from '../../../support/pairs/try-network.ts'

testNetworks(NETWORKS.filter(({ isInCi }) => isInCi))
