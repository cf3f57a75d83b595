// A successor that is refused, fails, crashes or hangs leaves the node to the running daemon.
import { expect, test } from 'vitest'
import { askStatus } from '../../../src/model/instances/status-source.ts'
import { execIn, ip } from '../../support/host/own-namespace.ts'
import { answered } from '../../support/lab/answered.ts'
import { networkStateOf } from '../../support/lab/daemon-under-test.ts'
import { pingedNode, refusalOf, replace } from '../../support/scenarios/takeover.ts'

/** Events that a successor logs, in their order. */
const STEPS = ['taking-over', 'underlay-chosen', 'dataplane-started', 'peers-replaced', 'ready', 'takeover-trial']

test('a successor that is killed or stopped at any step leaves the daemon forwarding and repairing', async () => {
  const { host, first, successorUntil, successor, lost } = await pingedNode(['--on-exit=remove'])
  const network = networkStateOf(host)
  for (const [index, step] of STEPS.entries()) {
    const next = successorUntil(step, index % 3 === 1 ? 'SIGTERM' : 'SIGKILL')
    await next.logged(step)
    await next.exited()
    await expect.poll(() => first.output).toContain(`the takeover by pid ${next.pid} failed`)
    expect(await askStatus(`${host.stateDirectory}/api.sock`)).toMatchObject({ pid: first.pid, state: 'ready' })
    expect(networkStateOf(host)).toEqual(network)
  }
  // A worker that is killed takes the packets with it that it has just read, at most a burst of ping.
  expect((await lost()).length).toBeLessThanOrEqual(4)
  ip('-n', host.namespace, 'route', 'delete', '10.244.0.0/16')
  await expect.poll(() => networkStateOf(host)).toEqual(network)
  await replace(first, successor())
})

test('a successor that would change the node is refused, and one that fails late is undone', async () => {
  const { host, first, successor, lost } = await pingedNode(['--iptables-forward-rules=false'])
  const network = networkStateOf(host)
  for (const [flags, message] of [
    ['--workers=2 --driver=plain', '--driver from offload to plain, --workers from 1 to 2'],
    ['--dataplane=kernel --public-ip=192.0.2.9', 'userspace to kernel, public address from 192.0.2.1 to 192.0.2.9'],
    [`--api-socket=${host.stateDirectory}/other`, '--api-socket from'],
    ['--ip-masq --ip-blackhole-route --metrics-address=192.0.2.9:9401', 'cannot listen on 192.0.2.9:9401'],
  ] as const) {
    expect(await refusalOf(successor(...flags.split(' ')))).toContain(message)
    await expect.poll(() => first.output).toContain(message)
  }
  await expect.poll(() => execIn(host.namespace, 'iptables-save')).not.toContain('MASQUERADE')
  await expect.poll(() => networkStateOf(host)).toEqual(network)
  expect(await lost()).toEqual([])
})

test('a successor that hangs excludes a second one, and is killed at the time limit or when the node stops', async () => {
  const { peer, first, successorUntil, successor, lost } = await pingedNode()
  const hanging = successorUntil('takeover-trial', 'SIGSTOP')
  await hanging.logged('takeover-trial')
  expect(await answered(peer.namespace, first.overlayAddress)).toBe(3)
  expect(await refusalOf(successor())).toContain('another takeover is in progress')
  await hanging.exited()
  await expect.poll(() => first.output).toContain('the successor was not ready within 30 s')
  expect((await lost()).length).toBeLessThanOrEqual(4)
  const last = successorUntil('ready', 'SIGSTOP')
  await last.logged('ready')
  expect(await first.end('SIGTERM')).toMatchObject({ exitCode: 0 })
  await last.exited()
})

test('a successor completes the takeover when the running daemon is killed', async () => {
  const { peer, first, successor } = await pingedNode()
  const next = successor()
  await next.logged('taking-over')
  await first.end('SIGKILL')
  await next.ready(1)
  expect(await answered(peer.namespace, next.overlayAddress)).toBe(3)
})
