// The commands of an extension: when they run, with which variables, and what follows from a failure.
import { describe, expect, test } from 'vitest'
import { parseIpv6 } from '../../../../../dataplane/wire/address.ts'
import type { ExtensionCommands } from '../../../../../src/config/backend-config.ts'
import type {
  CommandRun,
  ConfiguredCommand,
  ExtensionResult,
} from '../../../../../src/daemon/backend/extension/configured-command.ts'
import { ExtensionBackend } from '../../../../../src/daemon/backend/extension/extension.ts'
import { ExtensionJournal } from '../../../../../src/daemon/backend/extension/journal.ts'
import type { UnderlayInterface } from '../../../../../src/host/underlay/choice.ts'
import { makeLease } from '../../../../../src/model/lease/flannel-json.ts'
import type { Lease } from '../../../../../src/model/lease/lease.ts'
import { condition, messageOf } from '../../../../../src/model/status/conditions.ts'
import { ETH0, makeHost, started } from '../../../../support/host/agent-host.ts'
import { pendingIn } from '../../../../support/host/fake-backend.ts'
import { localNodeWith, networkOf } from '../../../../support/host/local-vtep.ts'
import { alteredLease, peerLease, prefixes, withSubnets } from '../../../../support/host/peer-lease.ts'
import { RecordingLog } from '../../../../support/host/recording-log.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'
import { settle, VirtualClock } from '../../../../support/host/virtual-clock.ts'

const COMMANDS: ExtensionCommands = {
  preStartup: 'pre',
  postStartup: 'post',
  subnetAdd: 'add',
  subnetRemove: 'remove',
  shell: false,
}
const LOCAL = localNodeWith({
  deviceName: '',
  networks: [networkOf('10.5.0.0/16', '10.5.1.0/24'), networkOf('fd00:5::/48', 'fd00:5:0:1::/64')],
})
const OK: ExtensionResult = { output: '', failure: null }

/** Records commands instead of running them; `ends` has their outcomes. With a directory there is a journal. */
function scripted(
  commands: Partial<ExtensionCommands> = {},
  ends: Record<string, ExtensionResult> = {},
  directory: string | null = null,
) {
  const runs: (ConfiguredCommand & CommandRun)[] = []
  const log = new RecordingLog()
  const clock = new VirtualClock()
  const run = async (command: ConfiguredCommand, how: CommandRun) => {
    runs.push({ ...command, ...how })
    return ends[command.text] ?? OK
  }
  const environment = { PATH: '/bin' }
  const memory = directory === null ? {} : { journal: new ExtensionJournal(directory, log) }
  const backend = new ExtensionBackend({ ...COMMANDS, ...commands }, { log, environment, clock, run, ...memory })
  return { backend, runs, log, clock, ends }
}

/** Sets the peers, and waits for their commands. */
async function setPeers(backend: ExtensionBackend, peers: readonly Lease[]) {
  await backend.setPeers(peers)
  await settle()
}

function extensionLease(subnet: string, publicIp: string, data?: unknown): Lease {
  const { backendData: _, ...others } = peerLease(subnet, publicIp, '02:00:00:00:00:02').attributes
  const attributes = { ...others, backendType: 'extension', ...(data === undefined ? {} : { backendData: data }) }
  return makeLease(prefixes(subnet), attributes, null, 1)
}

test('the output of the command before the lease becomes part of the lease, and is never logged', async () => {
  const { backend, runs, log } = scripted({}, { pre: { output: 'line 1\nkey 2', failure: null } })
  expect(await backend.prepare()).toBe('line 1\nkey 2')
  expect(runs).toMatchObject([{ text: 'pre', input: '\n', variables: {} }])
  expect(JSON.stringify(log.lines)).not.toContain('key 2')
})

test('truncated output is refused', async () => {
  const { backend } = scripted({}, { pre: { output: 'half a ke', failure: null, isTruncated: true } })
  await expect(backend.prepare()).rejects.toMatchObject({
    code: 'host-command',
    message: 'Backend.PreStartupCommand wrote more than 64 KiB',
  })
})

test('without that command the lease has no data', async () => {
  const { backend, runs } = scripted({ preStartup: null })
  expect([await backend.prepare(), runs]).toEqual([undefined, []])
})

test('the command after the lease has networks, subnets and addresses in its environment', async () => {
  const { backend, runs } = scripted()
  await backend.start(LOCAL)
  expect(runs).toMatchObject([{ text: 'post', input: '\n' }])
  expect(runs[0]?.variables).toEqual({
    NETWORK: '10.5.0.0/16',
    SUBNET: '10.5.1.0/24',
    IPV6SUBNET: 'fd00:5:0:1::/64',
    PUBLIC_IP: '192.0.2.1',
    PUBLIC_IPV6: '',
  })
})

test.each(['pre', 'post'])('a failed %s-startup command fails the start, without secrets', async (which) => {
  const { backend } = scripted({}, { [which]: { output: 'no\npassword=hunter2', failure: 'exit code 3' } })
  const start = backend.prepare().then(() => backend.start(LOCAL))
  const error = await start.catch((reason: unknown) => reason)
  expect(error).toMatchObject({ code: 'host-command', exitCode: 1 })
  const { message } = error as Error
  expect(message).toMatch(/^Backend\.(Pre|Post)StartupCommand failed \(exit code 3\): no \/ password=/)
  expect(message).not.toContain('hunter2')
})

test('commands of peers have subnets and addresses of both families, and the data on standard input', async () => {
  const { backend, runs } = scripted()
  const lease = extensionLease('10.5.2.0/24', '192.0.2.2', 'a key')
  const dual = alteredLease(withSubnets(lease, '10.5.2.0/24', 'fd00:5:0:2::/64'), {
    publicIpv6: parseIpv6('2001:db8::2'),
  })
  await setPeers(backend, [dual])
  await setPeers(backend, [])
  const variables = {
    SUBNET: '10.5.2.0/24',
    IPV6SUBNET: 'fd00:5:0:2::/64',
    PUBLIC_IP: '192.0.2.2',
    PUBLIC_IPV6: '2001:db8::2',
  }
  expect(runs).toMatchObject([
    { text: 'add', variables, input: 'a key\n' },
    { text: 'remove', variables, input: 'a key\n' },
  ])
})

test('a renewal runs nothing; other data runs a removal and an addition', async () => {
  const { backend, runs } = scripted()
  const lease = extensionLease('10.5.2.0/24', '192.0.2.2', 'a')
  await setPeers(backend, [lease])
  await setPeers(backend, [{ ...lease, revision: 9, expiresAtMs: 1 }])
  expect(runs).toHaveLength(1)
  await setPeers(backend, [extensionLease('10.5.2.0/24', '192.0.2.2', 'b')])
  expect(runs.map(({ text, input }) => `${text} ${input.trim()}`)).toEqual(['add a', 'remove a', 'add b'])
})

test('a peer whose command fails is pending, without secrets in its reason, and is tried again', async () => {
  const { backend, log, clock, ends } = scripted({}, { add: { output: 'token: s3cret', failure: 'exit code 2' } })
  await setPeers(backend, [extensionLease('10.5.2.0/24', '192.0.2.2')])
  const pending = Object.entries(pendingIn(backend.report().paths))
  const messages = () => Object.values(pendingIn(backend.report().paths)).map(messageOf)
  expect(pending.map(([subnet, { code }]) => [subnet, code])).toEqual([['10.5.2.0/24', 'extension-command-failed']])
  expect(messages()).toEqual([expect.stringMatching(/^SubnetAddCommand failed: exit code 2: /)])
  const [line] = log.of('peer-pending')
  expect(line?.message).toMatch(/^SubnetAddCommand for 10\.5\.2\.0\/24 failed, trying again: exit code 2: token: /)
  expect(JSON.stringify([log.lines, pending])).not.toContain('s3cret')
  await clock.advance(500)
  expect(messages()).toEqual([expect.stringMatching(/^SubnetAddCommand failed 2 times: exit code 2: /)])
  ends.add = OK
  await clock.advance(1000)
  expect(pendingIn(backend.report().paths)).toEqual({})
  expect(log.of('peer-programmed')).toHaveLength(1)
})

test('a peer whose command runs is pending with both of its subnets', async () => {
  const { backend } = scripted()
  const dual = withSubnets(extensionLease('10.5.2.0/24', '192.0.2.2'), '10.5.2.0/24', 'fd00:5:0:2::/64')
  void backend.setPeers([dual])
  const running = (subnet: string) => condition('extension-command-running', subnet, { command: 'SubnetAddCommand' })
  expect(pendingIn(backend.report().paths)).toEqual({
    '10.5.2.0/24': running('10.5.2.0/24'),
    'fd00:5:0:2::/64': running('fd00:5:0:2::/64'),
  })
  await settle()
  expect(pendingIn(backend.report().paths)).toEqual({})
})

test.each([
  ['remove', ['add', 'remove']],
  ['keep', ['add']],
] as const)('after a stop in mode %s these commands have run: %j', async (mode, expected) => {
  const { backend, runs } = scripted()
  await setPeers(backend, [extensionLease('10.5.2.0/24', '192.0.2.2')])
  await backend.stop(mode)
  expect(runs.map(({ text }) => text)).toEqual(expected)
})

describe('peers of the last run', () => {
  const PEERS = [2, 3, 4].map((n) => extensionLease(`10.5.${n}.0/24`, `192.0.2.${n}`, `key ${n}`))

  /** A run with this state directory. `ran` has its commands with their standard input. */
  async function runWith(directory: string, peers: readonly Lease[], ends: Record<string, ExtensionResult> = {}) {
    const node = scripted({ postStartup: null }, ends, directory)
    await node.backend.start(LOCAL)
    await setPeers(node.backend, peers)
    const ran = () => node.runs.map(({ text, input }) => `${text} ${input.trim()}`).sort()
    return { ...node, ran }
  }

  test('that left while no daemon ran are removed once, with their data; the others are added', async () => {
    const directory = temporaryDirectory()
    const first = await runWith(directory, PEERS)
    await first.backend.stop('keep')
    const changed = extensionLease('10.5.3.0/24', '192.0.2.3', 'new key')
    const second = await runWith(directory, [PEERS[0]!, changed])
    expect(second.ran()).toEqual(['add key 2', 'add new key', 'remove key 3', 'remove key 4'])
    const { variables } = second.runs.find(({ input }) => input === 'key 4\n')!
    expect(variables).toMatchObject({ SUBNET: '10.5.4.0/24', PUBLIC_IP: '192.0.2.4' })
    await second.backend.stop('keep')
    const third = await runWith(directory, [PEERS[0]!, changed])
    expect([third.ran(), third.log.of('state-unreadable')]).toEqual([['add key 2', 'add new key'], []])
  })

  test('that were being added when the daemon was killed are known', async () => {
    const directory = temporaryDirectory()
    const first = scripted({ postStartup: null }, {}, directory)
    first.ends.add = { output: '', failure: 'killed' }
    await setPeers(first.backend, PEERS)
    expect((await runWith(directory, [])).ran()).toEqual(['remove key 2', 'remove key 3', 'remove key 4'])
  })

  test('whose removal fails are tried four times in a run, and not by the next one', async () => {
    const directory = temporaryDirectory()
    await (await runWith(directory, PEERS.slice(0, 1))).backend.stop('keep')
    const second = await runWith(directory, [], { remove: { output: 'no such route', failure: 'exit code 2' } })
    await second.clock.advance(120_000)
    expect(second.ran()).toEqual(Array(4).fill('remove key 2'))
    expect(second.log.of('peer-pending').at(-1)?.message).toContain('given up')
    await second.backend.stop('keep')
    expect((await runWith(directory, [])).ran()).toEqual([])
  })

  test('are forgotten when a run has removed all at its end', async () => {
    const directory = temporaryDirectory()
    await (await runWith(directory, PEERS)).backend.stop('remove')
    expect((await runWith(directory, [])).ran()).toEqual([])
  })
})

test('the lease of a node has the data as a JSON string, type extension, and the interface’s MTU in subnet.env', async () => {
  const host = makeHost(
    JSON.stringify({ Network: '10.5.0.0/16', Backend: { Type: 'extension', PreStartupCommand: 'pre' } }),
  )
  const { backend } = scripted({ postStartup: null }, { pre: { output: 'my key', failure: null } })
  const { agent } = await started(host, { openBackend: async () => backend, allowsExtension: true })
  expect(agent.report().lease?.lease.attributes).toEqual({
    publicIp: ETH0.addresses[0],
    publicIpv6: null,
    backendType: 'extension',
    backendData: 'my key',
  })
  expect(host.env()).toContain('FLANNEL_MTU=1500')
  expect(backend.report().dataplane).toBe('commands')
})

test('a node of both families has the data of both families in its lease, and commands have both addresses', async () => {
  const Backend = { Type: 'extension', PreStartupCommand: 'pre', PostStartupCommand: 'post' }
  const host = makeHost(
    JSON.stringify({ Network: '10.5.0.0/16', EnableIPv6: true, IPv6Network: 'fd00:5::/48', Backend }),
  )
  const { backend, runs } = scripted({}, { pre: { output: 'my key', failure: null } })
  const both: UnderlayInterface = { ...ETH0, addresses: [ETH0.addresses[0], parseIpv6('2001:db8::1')!] }
  const { agent } = await started(host, {
    openBackend: async () => backend,
    selectUnderlay: async () => both,
    allowsExtension: true,
  })
  expect(agent.report().lease?.lease.attributes).toMatchObject({
    publicIpv6: parseIpv6('2001:db8::1'),
    backendData: 'my key',
    backendV6Data: 'my key',
  })
  const post = runs.find(({ text }) => text === 'post')
  expect(post?.variables).toMatchObject({ PUBLIC_IP: '192.0.2.1', PUBLIC_IPV6: '2001:db8::1' })
  expect(post?.variables.IPV6SUBNET).toMatch(/^fd00:5:.*\/64$/)
})
