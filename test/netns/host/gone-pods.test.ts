// Which neighbour entries of a bridge the daemon removes. test/long/package/replaced-container.long.test.ts has a real engine.
import { expect, onTestFinished, test } from 'vitest'
import { forgetGonePods } from '../../../src/daemon/node/pods/gone-pods.ts'
import { ip } from '../../support/host/own-namespace.ts'

const BRIDGE = 'gone-pods'
const run = (words: string) => ip(...words.split(' '))

test('only the learned entries go whose MAC the bridge does not know', async () => {
  run(`link add ${BRIDGE} address 02:00:00:00:00:01 up type bridge`)
  onTestFinished(() => void run(`link delete ${BRIDGE}`))
  for (const entry of [
    '10.244.1.2 lladdr 02:00:00:00:00:01 nud reachable',
    '10.244.1.3 lladdr 02:00:00:00:00:03 nud reachable',
    '10.244.1.4 lladdr 02:00:00:00:00:04 nud stale',
    '10.244.1.5 lladdr 02:00:00:00:00:05 nud permanent',
    'fd00::3 lladdr 02:00:00:00:00:03 nud reachable',
  ]) {
    run(`neighbour add ${entry} dev ${BRIDGE}`)
  }
  await forgetGonePods(BRIDGE)
  const left: { dst: string }[] = JSON.parse(run(`-json neighbour show dev ${BRIDGE}`))
  expect(left.map(({ dst }) => dst).sort()).toEqual(['10.244.1.2', '10.244.1.5'])
})
