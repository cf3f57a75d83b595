// `lab tunnel` with docs/tunnel.ts and with faulty copies. test/long/lab/packet-walk.long.test.ts types the tasks.
import { writeFileSync } from 'node:fs'
import { afterEach, expect, test } from 'vitest'
import { attempt, run } from '../../../src/host/command.ts'
import { Lab } from '../../../src/learn/lab/lab.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { expectPodsReachEachOther, labUnderTest, outputOn } from '../../support/lab/lab-under-test.ts'
import { expectTransfer } from '../../support/lab/transfer.ts'
import { openTunnelTerminal } from '../../support/lab/tunnel-terminal.ts'
import { lineAt, textOf } from '../../support/rules/source-tree.ts'

const SOURCE = textOf('docs/tunnel.ts')
const LIMIT = { timeoutMs: 120_000 }
const lab = labUnderTest({ name: 'onefile', hosts: 3, pods: 1, kernel: ['host3'] })
const labCommand = (...words: string[]): string[] => flannelette('lab', ...words, '--name', 'onefile')
const current = (host: string) => Lab.open('onefile').host(host)

afterEach(() => lab().heal())

function changedCopy(from: string, to: string): { file: string; line: number } {
  const file = `${temporaryDirectory()}/my copy.ts`
  writeFileSync(file, SOURCE.replace(from, to))
  return { file, line: lineAt(SOURCE, SOURCE.indexOf(from)) }
}

test('the example carries ping and TCP to our daemon and to the kernel, and Ctrl-C restores the host', async () => {
  const offloads = () => outputOn(lab(), 'switch', 'ethtool', '-k', 'host1')
  const before = await offloads()
  const terminal = await openTunnelTerminal(labCommand('tunnel', 'host1'))
  expect(await run(labCommand('status'), LIMIT)).toMatch(/host1 .* tunnel\.ts, pid/)
  await outputOn(lab(), 'host2', 'bash', '-c', 'echo short >/dev/udp/192.168.56.11/8472')
  await expectPodsReachEachOther(lab(), 1)
  for (const peer of ['pod2.1', 'pod3.1']) {
    await expectTransfer(lab().endpoint('pod1.1'), lab().endpoint(peer), 2)
    await expectTransfer(lab().endpoint(peer), lab().endpoint('pod1.1'), 2)
  }
  expect(await terminal.pressCtrlC(), terminal.output()).toBe(0)
  expect(terminal.output()).toContain('drop a datagram from 192.168.56.12: it holds no IPv4 packet')
  expect(terminal.output()).not.toMatch(/^(in|out) /m)
  expect(current('host1').status?.state).toBe('ready')
  expect(await offloads()).toBe(before)
  await expectPodsReachEachOther(lab(), 1)
})

test('a syntax error is shown with its line, and the daemon keeps running', async () => {
  const { daemonPid } = current('host1')
  const { file, line } = changedCopy('VNI = 1', 'VNI = = 1')
  const { exitCode, stderr } = await attempt(labCommand('tunnel', 'host1', file), LIMIT)
  expect(stderr).toContain(`my copy.ts has a syntax error: Unexpected token (${line}:13)`)
  expect(exitCode).toBe(2)
  expect(current('host1').daemonPid).toBe(daemonPid)
})

test('a misspelt field is shown with its line, also at the first packet, and a kernel host gets its device back', async () => {
  const { file, line } = changedCopy('peer), peer.hostAddress', 'peer), peer.hostAdress')
  const terminal = await openTunnelTerminal(labCommand('tunnel', 'host3', file))
  await lab().ping('pod3.1', 'pod2.1', { waitMs: 1000 })
  expect(await terminal.ended).toBe(1)
  expect(terminal.output()).toMatch(new RegExp(`my copy\\.ts\\(${line},.*Did you mean 'hostAddress'`))
  expect(terminal.output()).toMatch(new RegExp(`Error: cannot send.*copy\\.ts:${line}:`, 's'))
  await expectPodsReachEachOther(lab(), 1)
})

test('--verbose prints each packet, and no daemon is started when another command ends the tunnel', async () => {
  const terminal = await openTunnelTerminal(labCommand('tunnel', 'host1', '--verbose'))
  await lab().ping('pod1.1', 'pod2.1')
  await expect.poll(terminal.output).toContain('in   10.244.2.2 > 10.244.1.2, 84 bytes, from 192.168.56.12')
  expect(terminal.output()).toContain('out  10.244.1.2 > 10.244.2.2, 84 bytes, to 192.168.56.12')
  await lab().fault({ kind: 'crash', host: 'host1' })
  expect(await terminal.ended).toBe(1)
  expect(terminal.output()).toContain('another process has stopped the tunnel of host1')
  expect(current('host1').alive).toBe(false)
})
