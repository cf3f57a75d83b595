// A cluster for the tests of a file or of a describe block, which must leave the machine as it was.
import { existsSync } from 'node:fs'
import { afterAll, beforeAll, beforeEach, expect } from 'vitest'
import { Cluster, type ClusterOptions } from './cluster.ts'
import { clusterBlocker } from './images.ts'
import { NAMESPACE } from './install.ts'
import { cgroupsOf, machineState } from './machine-state.ts'

/**
 * `prepare` runs once, after the start. It takes the place of a `beforeAll`, which would also run where the tests are
 * skipped.
 */
export function clusterUnderTest(
  options: ClusterOptions = {},
  prepare?: (cluster: Cluster) => Promise<unknown>,
): () => Cluster {
  let cluster: Cluster
  let before: object
  const obstacle = clusterBlocker(options.withRelease)
  beforeEach((context) => {
    context.skip(obstacle !== undefined, obstacle)
    context.onTestFailed(() => printState(cluster))
  })
  if (obstacle !== undefined) return () => cluster
  beforeAll(async () => {
    before = await machineState()
    cluster = await Cluster.up(options)
    try {
      await prepare?.(cluster)
    } catch (error) {
      await printState(cluster)
      throw error
    }
  })
  afterAll(async () => {
    if (cluster === undefined) return
    await cluster.down()
    expect(await machineState()).toEqual(before)
    expect(await cgroupsOf(cluster.folder)).toEqual([])
    expect(existsSync(cluster.folder)).toBe(false)
  })
  return () => cluster
}

async function printState(cluster: Cluster): Promise<void> {
  const questions = [
    ['get', 'nodes,pods', '--all-namespaces', '--output=wide'],
    ['get', 'events', '--all-namespaces', '--field-selector=type=Warning'],
    ['logs', `--namespace=${NAMESPACE}`, '--selector=app=flannel', '--prefix', '--tail=40', '--ignore-errors'],
  ]
  for (const words of questions) console.log(await cluster.kubectl([...words, '--request-timeout=20s']).catch(String))
}
