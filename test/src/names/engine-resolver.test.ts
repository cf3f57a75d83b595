// What the name service takes over from the resolver of each engine.
import { expect, test } from 'vitest'
import { DOCKER, PODMAN } from '../../../src/host/container-engine.ts'
import { containerOf } from '../../../src/names/containers.ts'
import { bareNamesOf, engineResolverOf } from '../../../src/names/engine-resolver.ts'
import { inspected, replicaOf } from '../../support/names/inspected.ts'

test.each([
  ['Docker version 20.10.24+dfsg1, build 297e128', DOCKER, { doubtsUnknownNames: true, isBypassed: false }],
  ['Docker version 26.1.5+dfsg1, build a72d7cd', DOCKER, { doubtsUnknownNames: false, isBypassed: false }],
  ['Docker version dev', DOCKER, { doubtsUnknownNames: false, isBypassed: false }],
  ['podman version 4.3.1', PODMAN, { doubtsUnknownNames: false, isBypassed: true }],
  ['podman version 5.4.2', PODMAN, { doubtsUnknownNames: false, isBypassed: false }],
])('%s', (printed, engine, expected) => {
  expect(engineResolverOf(engine, printed)).toMatchObject(expected)
})

test('only a DNS label of a running container becomes a bare name', () => {
  const address = '10.244.1.130'
  const running = containerOf(inspected({ ...replicaOf('shop', 'db'), name: 'x\n192.0.2.66 other', address }, 7))!
  const stopped = containerOf(inspected({ name: 'web', address }, 0))!
  expect(bareNamesOf([running, stopped])).toEqual([
    { name: 'db', address, pid: 7 },
    { name: 'db.dns.podman', address, pid: 7 },
  ])
})
