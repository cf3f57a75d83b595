// The clock and the access to other hosts that a command hands to the set-up, so that tests can replace them.
import type { Clock } from '../base/clock.ts'
import type { withStore } from '../daemon/with-store.ts'
import type { answersPing } from '../host/address-in-use.ts'
import type { askAddresses } from '../host/ask-addresses.ts'
import type { withCalls, withEtcd } from './etcd/client.ts'

/** The connections to the store, and the echo requests to other hosts. */
export interface Transport {
  readonly withStore: typeof withStore
  readonly withCalls: typeof withCalls
  readonly withEtcd: typeof withEtcd
  readonly answersPing: typeof answersPing
  readonly askAddresses: typeof askAddresses
}

export interface SetupTools {
  readonly clock: Clock
  readonly transport: Transport
}
