// The change of this host's node to an invitation, which keeps its subnet and its containers.

import { formatPrefix, samePrefix } from '../../../dataplane/index.ts'
import { FIRST_HOST, sh, step, steps } from '../../base/remedy.ts'
import { parseInvitedUser } from '../../config/invited-user.ts'
import { subnetTexts } from '../../model/lease/lease.ts'
import { inviteAgain } from '../../model/status/setup-remedies.ts'
import { setupError } from '../changes/record.ts'
import type { Login } from '../etcd/client.ts'
import { type SetupRequest, setUpHost } from '../node/host-setup.ts'
import { readOwnLease } from '../node-list.ts'
import { Systemd } from '../services/systemd.ts'

/** @throws FlanneletteError `setup-failed` if the user is that of an invitation that would strand the containers of this host */
export function refuseOtherSubnet(username: string, stateDirectory: string): void {
  const invitee = parseInvitedUser(username)
  const own = readOwnLease(stateDirectory)
  if (invitee === null || own === null || samePrefix(own.tunnels[0].subnet, invitee.subnet)) return
  const subnets = subnetTexts(own).join(',')
  const message = `this host has the subnet ${subnets}, but the invitation is for ${formatPrefix(invitee.subnet)}`
  const replace = sh`flannelette remove-node ${invitee.name} && ${inviteAgain(invitee.name, subnetTexts(own))}`
  throw setupError(
    message,
    steps(
      step('To use the subnet of the invitation, leave the network first.', sh`flannelette leave`),
      step(
        'To keep the current subnet instead, replace the invitation, unless another host uses it.',
        replace,
        FIRST_HOST,
      ),
    ),
  )
}

/** Gives the node of the first host another login, and restarts its daemon. A failure leaves the node as it was. */
export function changeFirstNodeLogin({ username, password }: Login, request: SetupRequest): Promise<void> {
  return setUpHost('first', request, async (setup) => {
    setup.options.set({ 'etcd-username': username, 'etcd-password': password })
    if (setup.services instanceof Systemd) {
      await setup.startNode()
    } else if (setup.options.save(setup.record)) {
      request.report.warn(
        step(
          'The daemon of this host must restart to use its invitation. Stop it with Ctrl-C, then start it again.',
          sh`flannelette init`,
        ),
      )
    }
  })
}
