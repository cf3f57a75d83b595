// `trace --connections` on the real kernel: with a buffer that overflows, and where a way to capture is missing.
import { expect, test } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { compileTunnel, exampleTunnelFile } from '../../../src/learn/lab/tunnel/program.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { labUnderTest, NO_KEEPALIVES } from '../../support/lab/lab-under-test.ts'
import { startTrace } from '../../support/trace/running-trace.ts'

const lab = labUnderTest({ name: 'livecap', hosts: 2, pods: 2, daemonArguments: [NO_KEEPALIVES] })

test('a trace whose buffer overflows says so while it runs, with a filter', async () => {
  const { child, output, ended } = await startTrace('--connections', lab().namespace('host1'))
  const client = lab().endpoint('pod1.1')
  const server = lab().endpoint('pod1.2')
  child.kill('SIGSTOP')
  await run(['ping', '-qf', '-c60000', '-s200', server.address], { ...client, timeoutMs: 120_000 })
  child.kill('SIGCONT')
  await expect
    .poll(() => output.stderr)
    .toContain(`--connections 'not (host ${client.address} and host ${server.address})'`)
  child.kill('SIGINT')
  const { stdout, stderr } = await ended
  expect(stderr).toMatch(/\d packets not captured/)
  expect(stdout).not.toContain('✗')
})

test('a trace that may not capture reads the daemon, and says why', async () => {
  const trace = flannelette('trace', '--connections', '--for=1s')
  const { exitCode, stderr } = await lab().exec('host1', ['setpriv', '--bounding-set=-net_raw', ...trace])
  expect(stderr).toMatch(/only packets in the tunnel are seen, because .*tcpdump/)
  expect(exitCode).toBe(0)
})

test('a host that runs the tunnel of one file is traced', async () => {
  await lab().startTunnel('host1', await compileTunnel(exampleTunnelFile()))
  const { output } = await startTrace(`--connections --lab ${lab().name}`)
  await lab().ping('pod1.1', 'pod2.1')
  await expect.poll(() => output.stdout + output.stderr).toContain('pod1.1 → pod2.1')
})
