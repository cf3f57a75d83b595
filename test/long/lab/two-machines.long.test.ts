// `bench` between two machines that are namespaces: firewalls, IPv6, small MTUs, NAT, a cut link, and killed processes.
import { expect, test } from 'vitest'
import { mustRunIn } from '../../support/guests/place.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import {
  linkedMachines,
  networkStates,
  routedMachines,
  savedResult,
  startBench,
  startBenchServer,
  typePrintedRules,
} from '../../support/lab/two-machines.ts'

const QUICK = ['--measure=rtt', '--rounds=1', '--no-save']

async function expectQuickRun(machine, flags: string[]): Promise<void> {
  const { exitCode, stdout, stderr } = await startBench(machine, ...flags, ...QUICK).ended
  expect(exitCode, stderr).toBe(0)
  expect(stdout).toMatch(/: kernel .*\n.*: bare .*\n.*: ours /)
}

/** Makes the cable drop packets of the first machine. */
const dropping = (match: string) => [
  'nft',
  `table netdev cable { chain in { type filter hook ingress device port1 priority 0; ${match} drop; }; }`,
]

test('over IPv6 behind nftables, the printed rules lead to a run', async () => {
  const { first, second } = await linkedMachines(['2001:db8::1/64', '2001:db8::2/64'])
  const firewall =
    'table inet filter { chain input { type filter hook input priority 0; policy drop; ct state established accept; meta l4proto icmpv6 accept; }; }'
  for (const machine of [first, second]) await mustRunIn(machine, ['nft', firewall])
  const server = await startBenchServer(first)
  const unanswered = await startBench(second, ...server.flags, ...QUICK).ended
  expect(unanswered.stderr).toContain('cannot connect to TCP port 5300 of 2001:db8::1: no response')
  await typePrintedRules(first, server.output.stdout)
  const refused = await startBench(second, ...server.flags, ...QUICK).ended
  expect(refused).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining('On this machine, allow UDP ports 5299-5300'),
  })
  await typePrintedRules(second, refused.stderr)
  await expectQuickRun(second, server.flags)
})

test('a port that is closed between the machines is named, and the other paths are measured', async () => {
  const { first, second, cable } = await linkedMachines()
  await mustRunIn(cable, dropping('udp dport 5299'))
  const { exitCode, stdout } = await startBench(second, ...(await startBenchServer(first)).flags, ...QUICK).ended
  expect(exitCode).toBe(1)
  expect(stdout).toMatch(/bare .* baseline.*ours .*start of kernel: .*UDP port 5299 in both directions/s)
})

test('after a cut link both machines clean up, the result is kept, and the server takes the next client', async () => {
  const { first, second, cable } = await linkedMachines()
  const server = await startBenchServer(first)
  const before = await networkStates(first, second)
  const path = `${temporaryDirectory()}/result`
  const client = startBench(second, ...server.flags, '--rounds=1', '--save', path)
  await client.printed(/TCP, 1 stream/)
  await mustRunIn(cable, ['ip', 'link', 'set', 'port1', 'nomaster'])
  expect(await client.ended).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining('has not responded for 15 s'),
  })
  await server.printed(/has not responded for 15 s; no tunnel is left/)
  expect(await networkStates(first, second)).toEqual(before)
  expect(await savedResult(second, path)).toMatchObject({
    partial: true,
    entries: Array(3).fill({ measures: { tcp: {} } }),
  })
  await mustRunIn(cable, ['ip', 'link', 'set', 'port1', 'master', 'switch'])
  await expectQuickRun(second, server.flags)
})

test.for(['client', 'server'])('the next run removes what SIGKILL of the %s has left', async (side) => {
  const { first, second } = await linkedMachines()
  const before = await networkStates(first, second)
  const path = `${temporaryDirectory()}/result`
  const server = await startBenchServer(first)
  const client = startBench(second, ...server.flags, '--rounds=1', '--save', path)
  await client.printed(/TCP, 1 stream/)
  await { client, server }[side].signal('KILL')
  await client.ended
  if (side === 'client') await server.signal('INT')
  await server.ended
  expect((await savedResult(second, path)).partial).toBe(true)
  expect(await networkStates(first, second)).not.toEqual(before)
  const next = await startBenchServer(first)
  await expectQuickRun(second, next.flags)
  await next.signal('INT')
  await next.ended
  expect(await networkStates(first, second)).toEqual(before)
})

test('the line of the client is refused on the machine of the server', async () => {
  const { first } = await linkedMachines()
  const { stderr } = await startBench(first, ...(await startBenchServer(first)).flags, ...QUICK).ended
  expect(stderr).toContain('must run on different machines')
})

const NO_FRAGMENTS = 'ip frag-off & 0x3fff != 0 drop;'

test.for([
  { what: 'drops fragments', mtuBytes: 1492, rules: NO_FRAGMENTS },
  { what: 'passes fragments', mtuBytes: 1420, rules: '' },
  { what: 'sends no ICMP errors', mtuBytes: 1492, rules: `${NO_FRAGMENTS} ip protocol icmp drop;` },
])('the tunnels fit a path of $mtuBytes bytes that $what', async ({ mtuBytes, rules }) => {
  const { first, second, router } = await routedMachines(mtuBytes)
  await mustRunIn(router, ['nft', `table ip path { chain out { type filter hook postrouting priority 0; ${rules} }; }`])
  const path = `${temporaryDirectory()}/result`
  const { flags } = await startBenchServer(first)
  const { exitCode, stdout, stderr } = await startBench(
    second,
    ...flags,
    '--measure=tcp,tcp-back',
    '--rounds=1',
    '--save',
    path,
  ).ended
  console.log(stdout)
  expect(exitCode, stdout + stderr).toBe(0)
  expect(stdout).toContain(`path MTU ${mtuBytes}`)
  expect((await savedResult(second, path)).entries).toHaveLength(3)
  // Only probes may be fragmented.
  for (const machine of [first, second]) {
    const { kernel } = JSON.parse(await mustRunIn(machine, ['nstat', '-asjz', 'IpReasmOKs']))
    expect(kernel.IpReasmOKs).toBeLessThan(30)
  }
})

test('a server behind 1:1 NAT is reached as it says, through the ports that it names', async () => {
  const { first, second, router } = await routedMachines(1500)
  const server = await startBenchServer(first)
  expect(server.output.stdout).toContain('public address in place of 10.0.0.2')
  const [, tcp, udp, back] = /TCP (\S+) and UDP (\S+) to the server, and UDP (\S+) to the client/.exec(
    server.output.stdout,
  )!
  const cloud = `table ip cloud {
    chain in { type nat hook prerouting priority -100; ip daddr 203.0.113.2 dnat to 10.0.0.2; }
    chain out { type nat hook postrouting priority 100; ip saddr 10.0.0.2 snat to 203.0.113.2; }
    chain firewall {
      type filter hook forward priority 0; policy drop; ct state established accept
      oif port1 tcp dport ${tcp} accept; oif port1 udp dport ${udp} accept; oif port2 udp dport ${back} accept
    }
  }`
  await mustRunIn(router, ['nft', cloud])
  await expectQuickRun(
    second,
    server.flags.map((word) => word.replace('10.0.0.2', '203.0.113.2')),
  )
})
