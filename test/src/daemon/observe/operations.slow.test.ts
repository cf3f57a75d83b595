// Every output of a node reports the same health for any set of conditions: the command `status` over the local socket,
// status.json, probes and metrics over HTTP, and the line that systemd receives.

import fc from 'fast-check'
import { expect, onTestFinished, test, vi } from 'vitest'
import { SharedDescriptors } from '../../../../src/base/shared-descriptors.ts'
import { statusCommand } from '../../../../src/cli/status/status.ts'
import { runOptions } from '../../../../src/config/options.ts'
import { Operations } from '../../../../src/daemon/observe/operations.ts'
import { MeteredStore } from '../../../../src/daemon/store/metered-store.ts'
import { readStatusFile } from '../../../../src/model/instances/status-source.ts'
import { aboutOf, type Condition, messageOf, severityOf } from '../../../../src/model/status/conditions.ts'
import type { PeerPath } from '../../../../src/model/status/peer-paths.ts'
import { flagValues } from '../../../support/commands/operator-input.ts'
import { CONDITION_EXAMPLES } from '../../../support/docs/conditions-page.ts'
import { freePort } from '../../../support/etcd/etcd-server.ts'
import { makeHost, reassignSubnet } from '../../../support/host/agent-host.ts'
import { datagramReceiver } from '../../../support/host/datagram-receiver.ts'
import { hostLease } from '../../../support/host/peer-lease.ts'
import { temporaryDirectoryInMemory } from '../../../support/host/temporary-directory.ts'
import { rounds } from '../../../support/seed.ts'

// Each `--wait` would add signal handlers to this process.
vi.mock('../../../../src/command/interruption.ts', () => ({ interruption: () => new AbortController().signal }))

const PEERS = [2, 3, 4, 5]

/** A node agent that is not started yet, with all outputs of a daemon. */
async function observedNode() {
  const host = makeHost()
  const { clock, log, shared } = host
  const directory = temporaryDirectoryInMemory()
  shared.edit(() => PEERS.map((number) => hostLease(number)))
  const { agent, backend } = host.boot()
  const port = await freePort()
  const notified = datagramReceiver(`${directory}/notify`)
  const run = runOptions(flagValues({ 'state-dir': directory, 'metrics-address': `:${port}` }))
  const store = new MeteredStore(shared.open(), clock)
  const operations = new Operations({
    report: () => agent.report(),
    store,
    clock,
    log,
    run,
    descriptors: new SharedDescriptors(),
    service: { NOTIFY_SOCKET: `${directory}/notify`, INVOCATION_ID: undefined, WATCHDOG_USEC: undefined },
    onTakeover: () => {},
  })
  await operations.listen()
  await operations.start()
  onTestFinished(() => operations.stop())
  const get = async (path: string) => {
    const response = await fetch(`http://127.0.0.1:${port}${path}`)
    return { code: response.status, body: await response.text() }
  }
  let systemd = ''
  const read = async () => {
    await clock.advance(1000)
    systemd = notified().at(-1) ?? systemd
    return {
      systemd,
      file: readStatusFile(directory),
      text: await status(directory),
      json: JSON.parse((await status(directory, '-o', 'json')).out),
      waitReady: await status(directory, '--wait', '--timeout', '0'),
      waitHealthy: await status(directory, '--wait', '--for', 'healthy', '--timeout', '0'),
      readyz: await get('/readyz'),
      metrics: (await get('/metrics')).body,
    }
  }
  return { host, agent, backend, read }
}

async function status(directory: string, ...args: string[]) {
  const out = vi.fn()
  const exit = vi.fn()
  await statusCommand({ out, err: () => {} }, exit).parseAsync(['--state-dir', directory, ...args], { from: 'user' })
  return { code: exit.mock.lastCall?.[0], out: out.mock.calls.join('') }
}

type Outputs = Awaited<ReturnType<Awaited<ReturnType<typeof observedNode>>['read']>>

function expectAgreement(outputs: Outputs, state: string, isReady: boolean): void {
  const { systemd, file, text, json, waitReady, waitHealthy, readyz, metrics } = outputs
  const isHealthy = state === 'ready'
  const words = state === 'degraded' ? `degraded, ${isReady ? 'still' : 'not'} ready` : state
  expect([file, json.status]).toMatchObject(Array(2).fill({ state, health: { ready: isReady } }))
  const verdict = isHealthy ? 'is ready' : isReady ? 'forwards packets, but has a fault' : 'is not ready'
  expect(text.out.split('\n')[0]).toContain(`This host ${verdict}`)
  expect(text.out).toMatch(new RegExp(`^node +(this node|[\\d.]+) ${words} `, 'm'))
  expect(systemd).toContain(`STATUS=${words}: `)
  expect([text.code, waitHealthy.code, json.ready]).toEqual(isHealthy ? [0, 0, true] : [1, 3, false])
  expect([readyz.code, waitReady.code]).toEqual(isReady ? [200, 0] : [503, 3])
  expect(readyz.body === 'flanneld is ready\n').toBe(isHealthy)
  expect(metrics.match(/^flannelette_node_state.* 1$/gm)).toEqual([`flannelette_node_state{state="${state}"} 1`])
  expect(metrics).toContain(`\nflannelette_node_ready ${Number(isReady)}\n`)
  expect(/severity="(not-ready|degraded)"\} 1$/m.test(metrics)).toBe(!isHealthy)
}

/** Gives each condition to another peer, as a backend reports it. */
function pathsOf(reasons: readonly Condition[]): Map<string, PeerPath> {
  return new Map(
    reasons.map((reason, index) => {
      const kind = severityOf(reason) === 'degraded' ? 'none' : 'tunnel'
      return [`10.244.${PEERS[index]}.0/24`, { kind, reason }]
    }),
  )
}

test('all outputs agree for each condition, and for random sets of conditions', async () => {
  const { agent, backend, read } = await observedNode()
  await agent.start()
  const sets = fc.shuffledSubarray([...CONDITION_EXAMPLES], { maxLength: PEERS.length })
  const property = fc.asyncProperty(sets, async (all) => {
    const ofNode = all.filter((one) => aboutOf(one) !== 'peer')
    backend.reported.conditions = ofNode
    backend.reported.paths = pathsOf(all.filter((one) => aboutOf(one) === 'peer'))
    const severities = all.map(severityOf)
    const isReady = !severities.includes('not-ready')
    const outputs = await read()
    expectAgreement(outputs, isReady && !severities.includes('degraded') ? 'ready' : 'degraded', isReady)
    for (const one of ofNode) {
      expect(outputs.json.warnings.join()).toContain(messageOf(one))
      expect(outputs.metrics).toContain(`{code="${one.code}",severity="${severityOf(one)}"} 1`)
    }
  })
  const examples = CONDITION_EXAMPLES.map((one): [Condition[]] => [[one]])
  await fc.assert(property, { examples, numRuns: examples.length + rounds(100) })
})

test('all outputs agree from the start of a node to the loss of its lease', async () => {
  const { host, agent, read } = await observedNode()
  expectAgreement(await read(), 'starting', false)
  await agent.start()
  host.shared.edit((leases) => [...leases, hostLease(6, '10.244.2.128/25')])
  const withConflict = await read()
  expectAgreement(withConflict, 'ready', true)
  expect(withConflict.json.warnings).toEqual([expect.stringContaining('leases conflict')])
  reassignSubnet(host, agent)
  await agent.lost
  expectAgreement(await read(), 'lost', false)
  await agent.stop('keep')
  expectAgreement(await read(), 'stopping', false)
})
