// The stand-in of a lab's cloud inside the test process: on loopback, with its network in memory and without a router.

import { once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { onTestFinished } from 'vitest'
import type { CloudType } from '../../../src/config/backend-rows.ts'
import { standInServers } from '../../../src/learn/lab/cloud/server.ts'
import { initialVpc, type Vpc } from '../../../src/learn/lab/cloud/vpc.ts'
import { endpointVariables } from '../../../src/learn/lab/cloud-endpoints.ts'
import type { Fault } from '../../../src/learn/lab/lab-state.ts'
import { LAB_DEFAULTS, planLab } from '../../../src/learn/lab/plan.ts'

/** The address of host1, so that the test is that instance. */
export const LOOPBACK = '127.0.0.1'

export interface LoopbackCloud {
  vpc: Vpc
  faults: Fault[]
  /** `127.0.0.1:PORT` */
  readonly api: string
  readonly metadata: string
  /** The endpoints of both clouds, for a client. */
  readonly environment: Record<string, string>
}

/** Three hosts, of which host3 is on the second link. */
export function plannedVpc(provider: CloudType): Vpc {
  return initialVpc(provider, planLab({ ...LAB_DEFAULTS, backend: provider, routed: ['host3'] }).hosts)
}

/** Call inside a test. */
export async function loopbackCloud(provider: CloudType): Promise<LoopbackCloud> {
  const planned = plannedVpc(provider)
  const instances = planned.instances.map((one) => (one.host === 'host1' ? { ...one, address: LOOPBACK } : one))
  const state: Pick<LoopbackCloud, 'vpc' | 'faults'> = { vpc: { ...planned, instances }, faults: [] }
  const servers = standInServers({
    vpc: () => state.vpc,
    async change(edit) {
      state.vpc = edit(state.vpc)
    },
    faults: () => state.faults,
    log: () => {},
  })
  const api = await listenOnLoopback(servers.api)
  const metadata = await listenOnLoopback(servers.metadata)
  return Object.assign(state, { api, metadata, environment: endpointVariables(api, metadata) })
}

/** Resolves with `127.0.0.1:PORT`. The server is closed at the end of the test. */
export async function listenOnLoopback(server: Server): Promise<string> {
  await once(server.listen(0, LOOPBACK), 'listening')
  onTestFinished(() => {
    server.close()
    server.closeAllConnections()
  })
  return `${LOOPBACK}:${(server.address() as AddressInfo).port}`
}
