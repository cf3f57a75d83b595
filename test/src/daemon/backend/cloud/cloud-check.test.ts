// The check of a cloud before a running daemon is stopped. The other backends need a kernel: test/netns/daemon/way-back*.

import { createServer } from 'node:http'
import { expect, test } from 'vitest'
import { systemClock } from '../../../../../src/base/clock.ts'
import type { CloudBackend } from '../../../../../src/config/backend-config.ts'
import { checkCloud } from '../../../../../src/daemon/backend/cloud/cloud-check.ts'
import { endpointVariables } from '../../../../../src/learn/lab/cloud-endpoints.ts'
import { LOOPBACK, listenOnLoopback, loopbackCloud } from '../../../../support/lab/loopback-cloud.ts'

test.each(['aws-vpc', 'gce'] as const)(
  '%s passes if its routes can be read, and fails if the API refuses',
  async (type) => {
    const cloud = await loopbackCloud(type)
    const before = structuredClone(cloud.vpc)
    const check = (environment: NodeJS.ProcessEnv) =>
      checkCloud({ type } as CloudBackend, LOOPBACK, { environment, clock: systemClock() })
    await check(cloud.environment)
    expect(cloud.vpc).toEqual(before)

    const refusing = await listenOnLoopback(createServer((_request, response) => response.writeHead(403).end()))
    await expect(check(endpointVariables(refusing, cloud.metadata))).rejects.toMatchObject({ code: 'cloud-failed' })
  },
)
