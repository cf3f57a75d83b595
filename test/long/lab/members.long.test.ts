// The commands that look into a lab: list, shell, exec, logs, and the remedies that a host of a lab gives.
import { hostname } from 'node:os'
import { expect, test } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { Lab } from '../../../src/learn/lab/lab.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { labUnderTest, NO_KEEPALIVES } from '../../support/lab/lab-under-test.ts'

const lab = labUnderTest({ name: 'members', hosts: 2, pods: 1, daemonArguments: [NO_KEEPALIVES] })
const timeoutMs = 60_000
const shellIn = (member: string) => flannelette('lab', 'shell', member, '--name', 'members')
const typed = (input: string) => attempt(shellIn('host2'), { input, timeoutMs })

test('a shell on a terminal has the prompt, hostname and network of its member', async () => {
  const before = hostname()
  const script = ['script', '-qec', shellIn('pod1.1').join(' '), '/dev/null']
  const { stdout, exitCode } = await attempt(script, { input: 'unset HISTFILE; ip address; exit 7\n', timeoutMs })
  expect(stdout).toMatch(/\(members\) root@pod1\.1:.*inet 10\.244\.1\.2/s)
  expect([exitCode, hostname()]).toEqual([7, before])
})

test.each([
  ['exec', 'TERM', ['--', 'bash']],
  ['shell', 'HUP', []],
])('SIGTERM to lab %s reaches its program as SIG%s', async (command, signal, words) => {
  const input = `trap 'exit 7' ${signal}; kill $PPID; for i in {1..300}; do sleep 0.1; done`
  const argv = flannelette('lab', command, 'host1', '--name', 'members', ...words)
  expect((await attempt(argv, { input, timeoutMs })).exitCode).toBe(7)
})

test('commands inside a lab need no name', async () => {
  const { stdout } = await typed('flannelette lab exec 10.244.1.2 -- uname -n; flannelette lab list')
  expect(stdout).toMatch(/^pod1\.1\n.*\nmembers +up +vxlan +2 of 2 +2 +none\n/s)
})

test('ping and status say what a fault has lost, and where', async () => {
  await lab().fault({ kind: 'loss', percent: 100 })
  const { stdout } = await typed('flannelette lab ping pod1.1 pod2.1 -c 6; flannelette lab status')
  await lab().heal()
  expect(stdout).toContain('lost by fault: 6 (link from host1: 6)')
  expect(stdout).toMatch(/loss +link from host1 +lost by fault: 6/)
})

test('the remedy for a dead daemon starts it and shows its log', async () => {
  await lab().fault({ kind: 'crash', host: 'host2' })
  const doctor = (await typed('flannelette doctor')).stdout
  expect(doctor).toContain('flannelette lab heal host2')
  expect(doctor).not.toMatch(/systemctl|journalctl/)
  const { next } = JSON.parse((await typed('flannelette status -o json')).stdout)
  expect((await typed(next)).stdout).toMatch(/Z INFO +ready /)
  expect(Lab.open('members').host('host2').status?.state).toBe('ready')
})

test('faults that are added at the same time are all recorded', async () => {
  const kinds = ['loss', 'duplicate'] as const
  await Promise.all(kinds.map((kind) => Lab.open('members').fault({ kind, percent: 1 })))
  expect(Lab.open('members').report().faults).toHaveLength(2)
  await lab().heal()
})
