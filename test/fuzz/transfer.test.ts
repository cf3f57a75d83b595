// A gibibyte between pods, compared by digest: see test/netns/dataplane/transfer.slow.test.ts.
import { describeTransfers } from '../support/scenarios/transfers-under-faults.ts'

describeTransfers({ mebibytes: 1024 })
