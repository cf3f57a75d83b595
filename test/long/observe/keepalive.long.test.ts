// Keepalives on a real kernel, between both dataplanes, over both families and both encapsulations.
import { expect, test } from 'vitest'
import { Lab } from '../../../src/learn/lab/lab.ts'
import type { LabOptions } from '../../../src/learn/lab/plan.ts'
import { daemonArguments, RunningDaemon, twoHosts } from '../../support/lab/daemon-under-test.ts'
import { countersOf, dropInput, eventually, expectCleanCounters, statusOf } from '../../support/lab/lab-under-test.ts'

const LIMIT_MS = 60_000

test.concurrent.for<Partial<LabOptions> & { readonly blocked: string }>([
  { name: 'alivedual', family: 'dual', kernel: ['host2'], blocked: 'meta nfproto ipv6 udp dport 8472' },
  { name: 'aliveipv6', family: 'ipv6', blocked: 'udp dport 8472' },
  { name: 'aliveudp', backend: 'udp', blocked: 'udp dport 8285' },
])(
  'both ends find a tunnel that fails in one direction, without traffic of pods: $name',
  async ({ blocked, ...options }, context) => {
    const lab = await Lab.up({ hosts: 2, pods: 0, daemonArguments: ['--peer-keepalive=2'], ...options })
    context.onTestFinished(async () => void (await lab.down()))
    const states = () => lab.hosts.map(({ name }) => statusOf(lab, name).peers[0]?.state)
    const bothAre = (state: string) => eventually(() => expect(states()).toEqual([state, state]), LIMIT_MS)
    await bothAre('active')
    const unblock = await dropInput(lab, 'host2', blocked)
    await bothAre('no-answer')
    await unblock()
    await bothAre('active')
    await eventually(() => expectCleanCounters(countersOf(lab, 'host1')))
    expect(countersOf(lab, 'host2')['inbound.errors'] ?? 0).toBe(0)
  },
)

test('a daemon without CAP_NET_RAW refuses --peer-keepalive', async () => {
  const [host] = twoHosts()
  const argv = daemonArguments(host, ['--peer-keepalive=25'])
  const daemon = new RunningDaemon(host, ['setpriv', '--bounding-set=-net_raw', '--inh-caps=-net_raw', ...argv])
  expect(await daemon.exited()).toBe(5)
  expect(daemon.messages.join()).toContain('CAP_NET_RAW')
})
