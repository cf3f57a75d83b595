// The supervisors of two containers on one node: takeover, restart of a killed daemon, and the way back.
// @module-tag daemon
import { expect, test } from 'vitest'
import { container, isZombie } from '../../support/lab/supervised-container.ts'
import { pingedNode } from '../../support/scenarios/takeover.ts'

test('the old container idles, also after a restart, and has the node again only if the new one is stopped first', async () => {
  const { host, first, lost } = await pingedNode(['--on-exit=remove'])
  const old = container(host, 'old', ['--on-exit=remove'])
  await old.ready()
  expect(await first.exited()).toBe(0)
  const next = container(host, 'next')
  await next.ready()
  await old.outer.logged('supervisor-idle')
  expect([old.isReady(), old.children().every(isZombie)]).toEqual([false, true])
  expect(await old.signal('SIGTERM')).toBe(0)
  const restarted = container(host, 'old')
  await restarted.outer.logged('supervisor-idle')
  expect([restarted.isReady(), next.count('handing-over')]).toEqual([false, 0])
  expect(await lost()).toEqual([])

  await next.fault((daemon) => process.kill(daemon, 'SIGKILL'))
  expect(restarted.children()).toEqual([])
  expect(await next.signal('SIGTERM')).toBe(0)
  await restarted.ready()
  expect(restarted.count('supervisor-resumed')).toBe(1)
})
