// A host without any of the programs: the log, the conditions, and the next attempts.
import { expect, onTestFinished, test } from 'vitest'
import { sh, step } from '../../../../src/base/remedy.ts'
import { HostIntegration } from '../../../../src/daemon/node/host-integration.ts'
import { type Condition, condition, messageOf } from '../../../../src/model/status/conditions.ts'
import { needsAttention } from '../../../../src/model/status/node-state.ts'
import { IPV4_NETWORK, localNodeWith } from '../../../support/host/local-vtep.ts'
import { RecordingLog } from '../../../support/host/recording-log.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { settle, VirtualClock } from '../../../support/host/virtual-clock.ts'

const NODE = localNodeWith({ networks: [IPV4_NETWORK] })

function withoutPrograms(changes: { ipMasq: boolean; iptablesForwardRules: boolean; blackholeRoute?: boolean }) {
  const path = process.env.PATH
  process.env.PATH = temporaryDirectory()
  onTestFinished(() => {
    process.env.PATH = path
  })
  const clock = new VirtualClock()
  const log = new RecordingLog()
  const flags = { ipMasqExclude: [], ipMasqFullyRandom: true, blackholeRoute: false, iptablesResyncSeconds: 5 }
  const instance = { number: 1, isRegistered: false, others: async () => [] }
  const routing = { watch: () => ({ stop: () => {} }), report: () => expect.unreachable('no policy rule was read') }
  const host = new HostIntegration({ clock, log, instance, readSetting: () => '1', ...routing, ...flags, ...changes })
  onTestFinished(() => host.stop('keep'))
  const failures = () => log.of('firewall-failed')
  const found = new Set<Condition | undefined>()
  /** How many attempts had a result so far; to be asked after each. */
  const attempts = () => found.add(host.conditions()[0]).size
  return { clock, host, failures, attempts }
}

test('the missing program is named with its package; missing masquerading is a condition', async () => {
  const { host, failures } = withoutPrograms({ ipMasq: true, iptablesForwardRules: true })
  await host.start(NODE, 'iptables')
  expect(failures()).toMatchObject([
    { level: 'error', message: expect.stringMatching(/`iptables` is missing.*apt-get install iptables/) },
  ])
  expect(host.conditions().map(messageOf)).toEqual(['pods are not masqueraded: the program `iptables` is missing'])
})

test('it is tried again every resync, and no more after a stop', async () => {
  const { clock, host, failures, attempts } = withoutPrograms({ ipMasq: true, iptablesForwardRules: true })
  await host.start(NODE, 'nftables')
  await clock.advance(4999)
  expect(attempts()).toBe(1)
  await clock.advance(1)
  await expect.poll(attempts).toBe(2)
  await host.stop('keep')
  await clock.advance(20_000)
  expect([attempts(), failures().length]).toEqual([2, 1])
})

test('a check that is asked for comes at once, and the next one at its regular time', async () => {
  const { clock, host, attempts } = withoutPrograms({ ipMasq: true, iptablesForwardRules: true })
  host.resync() // before the start there is nothing to check
  await host.start(NODE, 'iptables')
  await clock.advance(3000)
  expect(attempts()).toBe(1)
  host.resync()
  host.resync()
  await clock.advance(0)
  await expect.poll(attempts).toBe(2)
  await settle()
  await clock.advance(1999)
  expect(attempts()).toBe(2)
  await clock.advance(1)
  await expect.poll(attempts).toBe(3)
})

test('missing forward rules do not degrade a node; without wanted rules nothing fails', async () => {
  const forward = withoutPrograms({ ipMasq: false, iptablesForwardRules: true })
  await forward.host.start(NODE, 'iptables')
  expect(forward.failures()).toMatchObject([{ level: 'warn' }])
  expect(forward.host.conditions().filter(needsAttention)).toEqual([])
  expect(forward.host.conditions().map(({ code }) => code)).toEqual(['forward-rules-missing'])
  const nothing = withoutPrograms({ ipMasq: false, iptablesForwardRules: false })
  await nothing.host.start(NODE, 'iptables')
  await nothing.clock.advance(20_000)
  expect(nothing.failures()).toEqual([])
})

test('a blackhole route that cannot be made is missing, with what to do', async () => {
  const { host } = withoutPrograms({ ipMasq: false, iptablesForwardRules: false, blackholeRoute: true })
  await host.start(NODE, 'iptables')
  const data = { cause: 'the program `ip` is missing', remedy: step('Install ip.', sh`apt-get install iproute2`) }
  expect(host.conditions()).toEqual([condition('blackhole-route-missing', '10.244.1.0/24', data)])
})
