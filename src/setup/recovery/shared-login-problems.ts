// What keeps a network of 0.11.0 from retiring its shared login, for `doctor`.

import { FIRST_HOST, placeholder, sh, step, steps } from '../../base/remedy.ts'
import { namedFew } from '../../base/text.ts'
import type { EtcdOptions } from '../../config/etcd-options.ts'
import type { StoreProblem } from '../../model/status/store-health.ts'
import { needsSharedLogin } from '../admission/shared-login.ts'
import { withCalls } from '../etcd/client.ts'
import { outdatedMembers, readTrustState } from '../logins/trust.ts'
import { warningAbout } from '../members/problems.ts'
import { listNodes, nodeInWords } from '../node-list.ts'
import { LOGIN_SERVICE } from '../services/service.ts'

const MAX_NAMED = 20
const RISK = 'any host that has ever had a token can change all leases'

/** @throws FlanneletteError of the store */
export function readSharedLoginProblems(login: EtcdOptions): Promise<StoreProblem[]> {
  const warning = warningAbout('members')
  return withCalls(login, async (calls) => {
    const state = await readTrustState(calls)
    if (state.trust?.sharedCertificate === null) return []
    const members = outdatedMembers(state).map(({ address }) => address)
    const nodes = (await listNodes(calls, true)).filter((node) => needsSharedLogin(node))
    const message = `the shared login is still in use by ${namedFew(nodes.map(nodeInWords), MAX_NAMED)}, so ${RISK}`
    const remedy = steps(
      members.length > 0 && `First upgrade flannelette on the hosts with a member of the store: ${namedFew(members)}.`,
      members.length > 0 &&
        step(
          'If such a member was started by hand, it cannot be upgraded. Remove it, and add it again with add-member.',
          sh`flannelette leave --member-only`,
          'that host',
        ),
      'Upgrade flannelette on each of these nodes, which then gets its own login.',
      members.length === 0 &&
        step('If an upgraded node stays in this list, read why.', sh`journalctl -u ${LOGIN_SERVICE}`, 'that node'),
      step(
        'Give a flanneld its own login.',
        sh`flannelette invite ${placeholder('NAME')} --flanneld ${placeholder('ADDRESS')}`,
        FIRST_HOST,
      ),
      step('Remove a host that is gone.', sh`flannelette remove-node ${placeholder('NAME')}`, FIRST_HOST),
    )
    return nodes.length === 0 ? [] : [warning(message, remedy)]
  })
}
