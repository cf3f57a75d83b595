// What tests read of a lab's cloud: its routes, the calls that changed them, and the conditions of the daemons.

import { readFileSync } from 'node:fs'
import { expect } from 'vitest'
import type { CloudType } from '../../../src/config/backend-rows.ts'
import { vpcTables } from '../../../src/learn/lab/cloud/vpc.ts'
import { cloudFiles, readVpc } from '../../../src/learn/lab/cloud/vpc-file.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { statusOf } from './lab-under-test.ts'

export const PROVIDERS: readonly CloudType[] = ['aws-vpc', 'gce']

/** A lab whose host3 is in a second zone, which in AWS has its own route table, and whose daemons check every second. */
export function cloudLabOptions(backend: CloudType, purpose: string) {
  const name = `${purpose}${backend.slice(0, 3)}`
  return { name, backend, pods: 1, routed: ['host3'], daemonArguments: ['--cloud-resync=1'] }
}

/** Checks that each table has its default route, a route for each subnet to its target, and no other. */
export function expectCloudRoutes(lab: Lab, targets: readonly (readonly [target: string, subnet: string])[]): void {
  const vpc = readVpc(lab.name)
  const wanted = [['gateway', '0.0.0.0/0'], ...targets]
  expect(vpc.routes.map(({ table, destination, target }) => `${table} ${destination} ${target}`).sort()).toEqual(
    vpcTables(vpc)
      .flatMap((table) => wanted.map(([target, subnet]) => `${table} ${subnet} ${target}`))
      .sort(),
  )
}

/** The lines of the stand-in's log with that event. */
export function cloudCalls(lab: Lab, event: 'call-done' | 'call-refused'): string[] {
  const lines = readFileSync(cloudFiles(lab.name).log, 'utf8').split('\n')
  return lines.filter((line) => line.includes(`"event":"${event}"`)).map((line) => JSON.parse(line).msg)
}

/** The conditions of a daemon that concern the cloud. */
export function cloudConditions(lab: Lab, host: string) {
  return (statusOf(lab, host).conditions ?? []).filter(({ code }) => code.startsWith('cloud-'))
}
