// The machine's clock and network, for the commands that call `setup/`.
import { systemClock } from '../../base/clock.ts'
import { withStore } from '../../daemon/with-store.ts'
import { answersPing } from '../../host/address-in-use.ts'
import { askAddresses } from '../../host/ask-addresses.ts'
import { withCalls, withEtcd } from '../../setup/etcd/client.ts'
import type { SetupTools } from '../../setup/setup-tools.ts'

export function systemTools(): SetupTools {
  return { clock: systemClock(), transport: { withStore, withCalls, withEtcd, answersPing, askAddresses } }
}
