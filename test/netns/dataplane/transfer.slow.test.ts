// TCP transfers between pods, compared by digest: without faults, over an underlay that loses and repeats packets, and
// while a daemon is killed, also with an unreadable store. test/fuzz has the same at full size.
import { describeTransfers } from '../../support/scenarios/transfers-under-faults.ts'

describeTransfers({ mebibytes: 64 })
