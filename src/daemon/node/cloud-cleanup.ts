// The part of `cleanup` that lies outside the host: the routes that a node with `aws-vpc` or `gce` has written. The persisted
// lease tells the backend, so no other host ever calls a cloud.
import { formatAddress, formatPrefix } from '../../../dataplane/index.ts'
import { systemClock } from '../../base/clock.ts'
import { FlanneletteError, withRemedy } from '../../base/errors.ts'
import { silentLog } from '../../base/log.ts'
import { tunnelFor } from '../../model/lease/lease.ts'
import { StateDirectory } from '../../model/state/state-directory.ts'
import { messageOf } from '../../model/status/conditions.ts'
import type { RouteRemoval } from '../backend/cloud/route-removal.ts'
import { persistedConfig } from './start-config.ts'

export interface CloudCleanup {
  readonly removals: readonly RouteRemoval[]
  /** Set if the cloud cannot be read: the routes stay. */
  readonly failure?: FlanneletteError
}

export async function planCloudCleanup(stateDirectory: string, environment: NodeJS.ProcessEnv): Promise<CloudCleanup> {
  const persisted = new StateDirectory(stateDirectory, silentLog).readLease()
  if (persisted === null) return { removals: [] }
  // The route of a lost lease may still lead here.
  const backend = persistedConfig({ ...persisted, isLost: false })?.backend.cloud
  const subnet = tunnelFor(persisted.lease, 'ipv4')?.subnet
  if (subnet === undefined || backend === undefined) return { removals: [] }
  const address = formatAddress(persisted.underlayAddress ?? persisted.lease.attributes.publicIp)
  const { findRouteRemovals } = await import('../backend/cloud/route-removal.ts')
  try {
    return { removals: await findRouteRemovals(backend, { subnet, address }, { environment, clock: systemClock() }) }
  } catch (error) {
    if (!(error instanceof FlanneletteError)) throw error
    const { ignoredVariables } = await import('../backend/cloud/ignored-variables.ts')
    const causes = [error.message, ...ignoredVariables(backend.type, environment).map(messageOf)]
    const message = `cannot look for the route of ${formatPrefix(subnet)} in the cloud: ${causes.join('; ')}`
    const remedy =
      'Run `cleanup` again, with the same cloud environment variables (credentials, endpoints) as the daemon. Otherwise, peers remove the route when the lease expires.'
    const failure = new FlanneletteError('cloud-failed', withRemedy(message, error.remedy), { remedy })
    return { removals: [], failure }
  }
}
