// The refusal of a store that no longer knows the login of an invited host.
import { FlanneletteError } from '../../base/errors.ts'

export class InvitationEndedError extends FlanneletteError {
  /** The name with which the host was invited. */
  readonly hostName: string

  constructor(hostName: string, cause: unknown) {
    const remedy = 'run flannelette leave, or join with a new invitation'
    super('store-refused', `etcd no longer accepts the invitation of ${hostName}`, { remedy, cause })
    this.name = 'InvitationEndedError'
    this.hostName = hostName
  }
}
