// The refusal of a store that no longer knows the login of a host.
import { FlanneletteError } from '../../base/errors.ts'
import { sh, step, steps } from '../../base/remedy.ts'

export class InvitationEndedError extends FlanneletteError {
  /** The name with which the host was admitted. */
  readonly hostName: string

  constructor(hostName: string, cause: unknown) {
    const remedy = steps(
      'To stay in the network, join again with a new token.',
      step('Or take this host out of the network.', sh`flannelette leave`),
    )
    super('store-refused', `etcd no longer accepts the login of ${hostName}`, { remedy, cause })
    this.name = 'InvitationEndedError'
    this.hostName = hostName
  }
}
