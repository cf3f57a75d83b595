// `flannelette status`: what it says, in which form, and with which exit code.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Ajv2020 } from 'ajv/dist/2020.js'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { parse } from 'yaml'
import { statusCommand } from '../../../../src/cli/status/status.ts'
import { exitCodeOf, reportOf, withStateProblem } from '../../../../src/cli/status/status-report.ts'
import { statusText } from '../../../../src/cli/status/status-text.ts'
import { parseDuration } from '../../../../src/command/option-values.ts'
import { ApiServer } from '../../../../src/daemon/observe/api-server.ts'
import { API_SOCKET } from '../../../../src/model/state/file-names.ts'
import { type Condition, condition, messageOf } from '../../../../src/model/status/conditions.ts'
import type { DaemonStatus } from '../../../../src/model/status/daemon-status.ts'
import { reasonStatus } from '../../../../src/model/status/peer-paths.ts'
import { remedyMatching } from '../../../support/commands/remedy-steps.ts'
import { HEALTHY, SILENT_PEER, TAKEN_MS, TROUBLED } from '../../../support/docs/status-example.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { ROOT } from '../../../support/rules/source-tree.ts'

const PART = '10.244.2.128/25 dev eth1 proto static'
const PEER = HEALTHY.peers[0]!
const PLAIN = { colour: false, unicode: true }
const live = (status: DaemonStatus) => reportOf({ isLive: true, status })
const textOf = (difference: Partial<DaemonStatus>, wide = false) =>
  statusText(live({ ...HEALTHY, ...difference }), PLAIN, TAKEN_MS, wide)

/** Runs the command against a state directory. */
async function run(stateDirectory: string, ...words: string[]) {
  const out: string[] = []
  const err: string[] = []
  const exit = vi.fn()
  const command = statusCommand({ out: (text) => out.push(text), err: (text) => err.push(text) }, exit)
  await command.exitOverride().parseAsync(['--state-dir', stateDirectory, ...words], { from: 'user' })
  return { code: exit.mock.lastCall?.[0], out: out.join(''), err: err.join('') }
}

/** Returns a state directory whose status.json has this text. */
function withStatusFile(text: string): string {
  const directory = temporaryDirectory()
  writeFileSync(join(directory, 'status.json'), text)
  return directory
}

/** A daemon that answers with what `current` gives, and the state directory that it is in. */
async function daemonWith(current: () => DaemonStatus): Promise<string> {
  const directory = temporaryDirectory()
  const server = new ApiServer({ path: join(directory, API_SOCKET), tracer: () => null, status: current })
  await server.start()
  onTestFinished(() => server.stop())
  return directory
}

test('a full disk is in the headline, and the node stays ready', () => {
  const report = withStateProblem(live(HEALTHY), '/var/lib/flannelette', 'its disk is full')
  expect(statusText(report, PLAIN, TAKEN_MS, false)).toMatch(
    /^! \S.* is ready, but cannot save its state: its disk is full\./,
  )
  expect(exitCodeOf(report)).toBe(0)
})

test.each([
  ['none', 'no dataplane'],
  ['commands', 'commands of the extension'],
] as const)('a node without a dataplane (%s) says so, and shows no device', (dataplane, words) => {
  const node = { ...HEALTHY.node!, device: '', vni: 0, port: 0, mtu: 1500 }
  const text = textOf({ dataplane, driver: 'none', node })
  expect(text).toContain(` · ${words} · `)
  expect(text).toMatch(/^device +none, MTU 1500$/m)
})

test.each([
  ['active', '✓ active'],
  ['idle', '- idle'],
  ['sending', '- sending'],
  ['never-answered', '✗ never answered'],
  ['no-answer', '✗ sending, no answer'],
  ['pending', '✗ pending'],
] as const)('only a peer that answers has a check mark: %s', (state, cell) => {
  expect(textOf({ peers: [{ ...PEER, state }] })).toContain(`  ${cell}  `)
})

test('a node without peers on a directory says that a directory serves one machine', () => {
  const on = (name: string) => textOf({ peers: [], store: { name, reachable: true, why: '' } })
  expect(on('file:/run/store')).toContain('\nno peers: a file store works on one machine only')
  expect(on('etcd:http://a:1/x')).toContain('\nno peers\n')
})

describe('where the daemon is found', () => {
  test('is part of the suggested command, unless it is the default', async () => {
    const directory = await daemonWith(() => HEALTHY)
    expect((await run(directory)).out).toContain(`next: flannelette ping 192.0.2.2 --state-dir ${directory}\n`)
  })

  test('on its --api-socket, without a flag of status', async () => {
    const directory = temporaryDirectory()
    const elsewhere = join(temporaryDirectory(), 'other.sock')
    const argv = ['-e', 'console.log(); setInterval(() => {}, 1000)', 'run', `--api-socket=${elsewhere}`]
    const child = spawn(process.execPath, argv, { stdio: ['ignore', 'pipe', 'ignore'] })
    onTestFinished(() => void child.kill('SIGKILL'))
    await once(child.stdout, 'data')
    writeFileSync(join(directory, 'status.json'), JSON.stringify({ ...HEALTHY, pid: child.pid, state: 'degraded' }))
    const server = new ApiServer({ path: elsewhere, tracer: () => null, status: () => HEALTHY })
    await server.start()
    onTestFinished(() => server.stop())
    expect(await run(directory)).toMatchObject({ code: 0, out: expect.stringContaining('192.0.2.1 ready') })
  })
})

describe('one screen', () => {
  test.each([
    ['its name', 'web1', 'db1'],
    ['its address if this host has the same name', 'DB1', '192.0.2.2'],
  ])('suggests a ping of a peer by %s, and the JSON has the address', (_, ownName, target) => {
    const lease = { ...HEALTHY.lease!, hostName: ownName }
    const status = { ...HEALTHY, lease, peers: [{ ...PEER, hostName: 'db1' }] }
    const report = reportOf({ isLive: true, status }, ['--state-dir', '/s'])
    expect(statusText(report, PLAIN, TAKEN_MS, false)).toContain(`\nnext: flannelette ping ${target} --state-dir /s\n`)
    expect(report.next).toBe('flannelette ping 192.0.2.2 --state-dir /s')
  })

  test('summarizes a healthy node', () => {
    const text = textOf(HEALTHY)
    expect(text).toMatch(/^✓ This host is ready, and knows 1 other host\.\nnext: flannelette ping 192\.0\.2\.2\n\n/)
    expect(text).toContain('node       192.0.2.1 ready · userspace dataplane, offload · pid 4242\n')
    expect(text).toContain('backend    vxlan\n')
    expect(text).toContain('lease      10.244.1.0/24, held\n')
    expect(text).toContain('expires    in 23h (2026-01-02T11:00:00.000Z)\n')
    expect(text).toContain('renewal    in 22h (2026-01-02T10:00:00.000Z)\n')
    expect(text).toMatch(/192\.0\.2\.2 +10\.244\.2\.0\/24 +✓ active +2s ago +3s ago +12 +11\n/)
    expect(text).toContain('no packet dropped\n')
  })

  test('tells by which path peers are reached where there are several, and which routes conflict', () => {
    expect(textOf(HEALTHY)).not.toMatch(/ PATH /)
    const subnet = '10.244.2.0/24'
    const by = (way: 'direct' | 'tunnel' | 'none', reason: Condition | null = null) => ({
      ...PEER,
      ways: [{ subnet, way, ...reasonStatus(reason) }],
    })
    expect(textOf({ peers: [by('direct')] })).toMatch(/SUBNET +PATH +STATE.*\n.*10\.244\.2\.0\/24 +direct +✓/)
    const route = '10.244.2.0/24 dev eth1 proto static'
    const hidden = textOf({ peers: [by('tunnel', condition('direct-route-conflict', subnet, { route }))] })
    expect(hidden).toContain(
      `warning: 10.244.2.0/24 (192.0.2.2): a conflicting route prevents direct routing: ${route}`,
    )
    const partial = (others: number) => condition('route-conflict-partial', subnet, { route: PART, others })
    const halved = textOf({ peers: [by('tunnel', partial(0))] })
    const part = `a conflicting route diverts some traffic for the peer: ${PART}`
    expect(halved).toContain(`warning: 10.244.2.0/24 (192.0.2.2): ${part}\n`)
    expect(halved).toContain(`ip route delete ${PART}\n`)
    const cut = textOf({ peers: [by('tunnel', partial(7))] })
    expect(cut).toContain(`${part}, and 7 others\n`)
    const node = { ...HEALTHY.node!, device: '', vni: 0, port: 0, mtu: 1500 }
    const missing = condition('neighbour-missing', subnet, { gateway: '192.0.2.2', device: 'eth0', cause: 'no route' })
    const lost = textOf({ dataplane: 'routes', driver: 'none', node, peers: [by('none', missing)] })
    expect(lost).toContain(
      'warning: 10.244.2.0/24 (192.0.2.2) is pending: 192.0.2.2 is not on the link of eth0 (no route)',
    )
    expect(textOf({ peers: [by('none', condition('route-conflict', subnet, { route }))] })).toContain(
      `is pending: a conflicting route diverts traffic for the peer: ${route}\n`,
    )
    expect(lost).toContain('ready · routes of the kernel, no tunnel · pid 4242\n')
    expect(lost).toMatch(/\ndevice +none, MTU 1500\n/)
  })

  test('shows a thousand unreadable leases as one line with an example', () => {
    const examples = [{ key: '/net/subnets/x', why: 'its name is not a lease key' }]
    const text = textOf({ unreadableLeases: { count: 1000, examples } })
    const line = '1000 leases in the store cannot be read, such as /net/subnets/x: its name is not a lease key'
    expect(text.split('\n').filter((one) => one.includes('cannot be read'))).toEqual([`warning: ${line}`])
    expect(textOf({ unreadableLeases: { count: 0, examples: [] } })).toBe(textOf(HEALTHY))
  })

  test('names the peers that an extension’s command has not worked for, and quotes it', () => {
    const data = { command: 'SubnetAddCommand', failures: 3, cause: 'exit code 2: no such device' }
    const reason = condition('extension-command-failed', PEER.subnet, data)
    const pending = { ...PEER, ways: [{ subnet: PEER.subnet, way: 'none' as const, ...reasonStatus(reason) }] }
    const other = { ...PEER, publicIp: '192.0.2.4', subnet: '10.244.4.0/24', ways: [] }
    const text = textOf({ dataplane: 'commands', driver: 'none', peers: [pending, other], pendingPeers: 1 })
    expect(text).toMatch(
      /SUBNET +PATH .*\n192\.0\.2\.2 +10\.244\.2\.0\/24 +pending .*\n192\.0\.2\.4 +10\.244\.4\.0\/24 +- /,
    )
    expect(text).toContain(`warning: 10.244.2.0/24 (192.0.2.2) is pending: ${messageOf(reason)}. Find out why`)
  })

  test('shows only the drop counters that exist', () => {
    expect(textOf({ counters: {} })).toContain('dropped packets are not counted\n')
    const device = { 'outbound.dropped': 2, 'outbound.errors': 1, 'inbound.dropped': 0, 'inbound.errors': 0 }
    const text = textOf({ dataplane: 'kernel', driver: 'kernel', counters: device })
    expect(text).toMatch(/\n3 +outbound +kernel +the kernel's device dropped them, and reports no reason\n/)
  })

  test('has a column for path MTUs while there is one', () => {
    expect(textOf(HEALTHY)).not.toContain('PATH MTU')
    const text = textOf({
      peers: [
        { ...PEER, pathMtu: 1350 },
        { ...PEER, publicIp: '192.0.2.4' },
      ],
    })
    expect(text).toMatch(/RECEIVED +PATH MTU\n192\.0\.2\.2 .* 1350\n192\.0\.2\.4 .* -\n/)
  })

  test('puts a peer that does not answer first, and names the command that tells why', () => {
    const text = textOf({ peers: [...HEALTHY.peers, SILENT_PEER] })
    expect(text).toMatch(/PEER.*\n192\.0\.2\.3 .*✗ sending, no answer +2s ago +never +43 +0\n192\.0\.2\.2 /)
    expect(text).toContain('warning: sending to 192.0.2.3 (10.244.3.0/24), but it does not answer\n')
    expect(text).toContain('  flannelette ping 192.0.2.3\n')
    expect(text).toMatch(
      /^! This host is ready, but 192\.0\.2\.3 does not answer\.\nnext: flannelette ping 192\.0\.2\.3\n/,
    )
  })

  test('calls the hosts by their names in the verdict', () => {
    const lease = { ...HEALTHY.lease!, hostName: 'web1' }
    const text = textOf({ lease, peers: [{ ...SILENT_PEER, hostName: 'db1' }] })
    expect(text.split('\n')[0]).toBe('! web1 is ready, but db1 does not answer.')
  })

  test('tells drops with their sentence, most packets first, and every kind of trouble', () => {
    const text = textOf(TROUBLED)
    expect(text).toMatch(/42 +outbound +no-route +no lease covers the destination.*\n7 +inbound +rx-queue-full/)
    expect(text).toContain('the store is unreachable')
    expect(text).toContain('incompatible: host-gw')
    expect(text).toContain('rejected packets from 192.0.2.66 with inner source 10.244.9.9')
    expect(text).toContain('udp-gso')
  })

  test('of a start tells whether the store answers, and what is waited for', () => {
    const starting = { ...HEALTHY, state: 'starting', lease: null, node: null, peers: [] } as const
    const store = { name: 'etcd:http://a:1/x', reachable: true, why: 'there is no network config at /x/config' }
    expect(textOf({ ...starting, store })).toContain(
      '\nstore      etcd:http://a:1/x answers: there is no network config',
    )
    expect(textOf({ ...starting, store: { ...store, reachable: false, why: 'refused' } })).toContain(
      'unreachable: refused\n',
    )
  })

  test('stays one screen with ten thousand peers; -o wide shows all', () => {
    const peers = Array.from({ length: 10_000 }, (_, n) => ({
      ...PEER,
      publicIp: `10.0.${n >> 8}.${n & 255}`,
    }))
    expect(textOf({ peers }).split('\n').length).toBeLessThan(40)
    expect(textOf({ peers })).toContain('and 9985 more: -o wide\n')
    expect(textOf({ peers }, true).split('\n').length).toBeGreaterThan(10_000)
  })

  test('has no check mark for the peers of a dead daemon', () => {
    const text = statusText(reportOf({ isLive: false, status: HEALTHY }), PLAIN, TAKEN_MS, false)
    expect(text).toContain('- last: active')
    expect(text).not.toContain('✓')
  })

  test('is ASCII where nothing else can be shown', () => {
    const text = statusText(live(TROUBLED), { colour: false, unicode: false }, TAKEN_MS, true)
    expect(text).toMatch(/^(FAIL|!) This host /)
    expect([...text].filter((character) => character > '\x7f')).toEqual([])
  })

  test('says why a dataplane was chosen', () => {
    const text = textOf({ dataplane: 'kernel', dataplaneWhy: 'auto: this kernel has vxlan devices' })
    expect(text).toContain('ready · kernel dataplane (auto: this kernel has vxlan devices) · pid 4242\n')
  })

  test('of a kernel dataplane, which counts for the whole device, leaves peers uncounted', () => {
    const peers = HEALTHY.peers.map((peer) => ({ ...peer, state: null, traffic: null }))
    expect(textOf({ peers })).toMatch(/not counted +- +- +- +-\n/)
  })
})

describe('the exit code', () => {
  const NOT_READY = { ...HEALTHY.health!, ready: false }
  test.each([
    ['0 when ready', HEALTHY, true, 0],
    ['1 when degraded', TROUBLED, true, 1],
    ['1 while starting', { ...HEALTHY, state: 'starting', lease: null, node: null, peers: [] }, true, 1],
    ['1 when a check failed', { ...HEALTHY, health: NOT_READY }, true, 1],
    ['4 without a daemon', HEALTHY, false, 4],
  ] as const)('is %s', (_, status, isLive, code) => {
    expect(exitCodeOf(reportOf({ isLive, status }))).toBe(code)
  })
})

describe('the command', () => {
  test('asks the daemon', async () => {
    const { out, code } = await run(await daemonWith(() => HEALTHY))
    expect(out).toContain('192.0.2.1 ready')
    expect(code).toBe(0)
  })

  test('shows the last status of a dead daemon, says that it is dead, and what to do', async () => {
    const { out, code } = await run(withStatusFile(JSON.stringify(HEALTHY)))
    expect(code).toBe(4)
    expect(out).toContain('192.0.2.1 not answering')
    expect(out).toContain('warning: the daemon (pid 4242) does not answer')
    expect(out).toContain('next: systemctl restart flannelette')
  })

  const NO_LEASE = { state: 'stopping', lease: null, node: null }
  const READ_LOG = 'journalctl -u flannelette -e; systemctl start flannelette'
  test.each([
    ['was stopped', { state: 'stopping' }, 'stopped', 'was stopped', 'systemctl start flannelette'],
    ['refused to start', NO_LEASE, 'not started', 'exited before it had a lease', READ_LOG],
    ['has lost its lease', { state: 'lost' }, 'lost', 'lost its lease and exited', READ_LOG],
  ] as const)('reports a daemon that %s, and the next command', async (_, last, heading, words, next) => {
    const { out, code } = await run(withStatusFile(JSON.stringify({ ...HEALTHY, ...last })))
    expect(code).toBe(4)
    expect(out.split('\n')[0]).toBe(`✗ The daemon of this host ${words}.`)
    expect(out).toMatch(new RegExp(`\\nnode .* ${heading} · `))
    expect(out).toContain(`warning: the daemon (pid 4242) ${words}: this is its last status\n`)
    expect(out).toContain(`\nnext: ${next}\n`)
  })

  test('fails with a remedy if no daemon has run', async () => {
    const failure = { code: 'daemon-unreachable', exitCode: 4, remedy: expect.stringMatching(/run/) }
    await expect(run(temporaryDirectory())).rejects.toMatchObject(failure)
  })

  test('prints the same content as JSON and YAML, and the names of peers', async () => {
    const directory = await daemonWith(() => TROUBLED)
    const { out } = await run(directory, '-o', 'json')
    expect(JSON.parse(out)).toMatchObject({ version: 1, daemon: 'running', ready: false, status: TROUBLED })
    expect((await run(directory, '--json')).out).toBe(out)
    expect(parse((await run(directory, '-o', 'yaml')).out)).toEqual(JSON.parse(out))
    expect((await run(directory, '-o', 'name')).out).toBe('peer/192.0.2.2\npeer/192.0.2.3\n')
  })

  test('-o table names the commands of the kernel where the daemon holds no table', async () => {
    const directory = await daemonWith(() => ({ ...HEALTHY, dataplane: 'kernel' }))
    const refusal = { code: 'usage', remedy: remedyMatching('bridge fdb') }
    await expect(run(directory, '-o', 'table')).rejects.toMatchObject(refusal)
  })

  test('waits until the node is ready, or has so many peers', async () => {
    let asked = 0
    const directory = await daemonWith(() => (++asked < 3 ? { ...HEALTHY, state: 'starting', peers: [] } : HEALTHY))
    expect(await run(directory, '--wait')).toMatchObject({ code: 0, out: expect.stringContaining('192.0.2.1 ready') })
    expect(await run(directory, '--wait', '--for', 'peers=1')).toMatchObject({ code: 0 })
  })

  test.each(['', 'null', '[]', '"x"', '{"version":1}', JSON.stringify({ ...HEALTHY, version: 7 }), '\u0000\u0001'])(
    'ignores a status file that holds %j',
    async (text) => {
      await expect(run(withStatusFile(text))).rejects.toMatchObject({
        code: 'daemon-unreachable',
        message: expect.stringMatching(/^no daemon answers at /),
      })
    },
  )

  test('reports a status of another version', async () => {
    const directory = await daemonWith(() => ({ ...HEALTHY, version: 2 as 1 }))
    await expect(run(directory)).rejects.toMatchObject({
      code: 'daemon-unreachable',
      message: expect.stringMatching(/the answer of .* is a status of version 2, not 1$/),
    })
  })

  test('escapes control characters, except its colours', () => {
    const peer = {
      subnet: '10.244.9.0/24',
      publicIp: '192.0.2.9',
      reason: 'x',
      detail: 'bad \u001b[2J\u001b]0;x\u0007',
    }
    const text = statusText(live({ ...HEALTHY, leftOut: [peer] }), { colour: true, unicode: true }, TAKEN_MS, true)
    expect(text).toContain('bad \\x1b[2J\\x1b]0;x\\x07')
    // biome-ignore lint/suspicious/noControlCharactersInRegex: our own colours are taken out
    expect(text.replaceAll(/\u001b\[\d+m/g, '')).not.toContain('\u001b')
  })

  test('gives up at the time limit with 3, with a daemon or without', async () => {
    const directory = await daemonWith(() => HEALTHY)
    expect(await run(directory, '--wait', '--for', 'peers=2', '--timeout', '150ms')).toMatchObject({
      code: 3,
      err: 'not 2 peers within 0.15 s\n',
    })
    const without = await run(temporaryDirectory(), '--wait', '--timeout', '1ms')
    expect(without).toMatchObject({ code: 3, out: '' })
    expect(without.err).toMatch(/^not ready within 0\.001 s: no daemon answers at .*api\.sock\. Start the daemon/)
  })

  test('does not count pending peers for --for peers=N', async () => {
    const directory = await daemonWith(() => ({ ...HEALTHY, pendingPeers: 1 }))
    expect(await run(directory, '--wait', '--for', 'peers=1', '--timeout', '1ms')).toMatchObject({ code: 3 })
  })
})

test.each([
  ['a node that is well', { isLive: true, status: HEALTHY }],
  ['a node in trouble', { isLive: true, status: TROUBLED }],
  ['a node that starts', { isLive: true, status: { ...HEALTHY, node: null, lease: null, peers: [], health: null } }],
  ['a dead daemon', { isLive: false, status: HEALTHY }],
])('the JSON of %s is as docs/status.schema.json says', (_, found) => {
  const schema = JSON.parse(readFileSync(join(ROOT, 'docs/status.schema.json'), 'utf8'))
  const validate = new Ajv2020({ allErrors: true }).compile(schema)
  validate(JSON.parse(JSON.stringify(reportOf(found))))
  expect(validate.errors).toBeNull()
  validate({ ...JSON.parse(JSON.stringify(reportOf(found))), ready: 'perhaps' })
  expect(validate.errors).toHaveLength(1)
})

test('a goal that is not reached is never exit code 0, also without --wait', async () => {
  const directory = await daemonWith(() => HEALTHY)
  expect((await run(directory, '--for', 'peers=9', '--timeout', '0')).code).toBe(3)
})

test('durations are seconds, or those of Go', () => {
  expect(['0', '5', '300ms', '90s', '1m30s', '1.5h'].map(parseDuration)).toEqual([
    0, 5000, 300, 90_000, 90_000, 5_400_000,
  ])
  for (const text of ['', '1m5', 's', '1d', '-1s', '1 s']) expect(() => parseDuration(text)).toThrow('duration')
})
