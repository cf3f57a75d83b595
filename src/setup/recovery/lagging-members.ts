// Finds the members that run, but do not enforce the latest revocations, for `doctor`.

import { poll } from '../../base/poll.ts'
import { sh, step } from '../../base/remedy.ts'
import { namedFew } from '../../base/text.ts'
import type { EtcdOptions } from '../../config/etcd-options.ts'
import type { StoreProblem } from '../../model/status/store-health.ts'
import { readTrustState } from '../logins/trust.ts'
import { warningAbout } from '../members/problems.ts'
import { KEEPER_SERVICE } from '../services/service.ts'
import type { SetupTools } from '../setup-tools.ts'

/** A keeper needs less than that for a revocation without a restart. */
const GRACE_MS = 3000

/** @param serving the addresses of the members that answer. @throws FlanneletteError of the store */
export function readLaggingMemberProblems(
  login: EtcdOptions,
  serving: readonly string[],
  { clock, transport }: SetupTools,
): Promise<StoreProblem[]> {
  return transport.withCalls(login, async (calls) => {
    const { revision } = await readTrustState(calls)
    const readLagging = async (): Promise<string[]> => {
      const { members } = await readTrustState(calls)
      // A member that has never applied a trust is new, or refuses this node and so does not count as serving.
      const lagging = members.filter(({ applied }) => applied > 0 && applied < revision)
      return lagging.map(({ address }) => address).filter((address) => serving.includes(address))
    }
    const lagging = await poll({ clock }, GRACE_MS, readLagging, ({ length }) => length === 0)
    const message = `the member at ${namedFew(lagging)} may still accept removed hosts and ended tokens`
    const remedy = step('Start its keeper.', sh`systemctl start ${KEEPER_SERVICE}`, 'that member')
    return lagging.length === 0 ? [] : [warningAbout('members')(message, remedy)]
  })
}
