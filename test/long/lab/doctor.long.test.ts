// ping and doctor, tests that are too slow for the short suite: paths that are cut or lose packets, time limits, and hosts with
// the kernel dataplane. test/long/dataplane/each-driver.long.test.ts has the other drivers.
import { describe, expect, onTestFinished, test } from 'vitest'
import { askDoctor, askPing } from '../../support/lab/ask-in-host.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { dropInput, labUnderTest } from '../../support/lab/lab-under-test.ts'

const lab = labUnderTest({ name: 'doctorlong', hosts: 2, pods: 1, kernel: ['host2'] })
const ping = (host: string, node: string, ...args: string[]) => askPing(lab(), host, node, ...args)
const doctor = (host: string, ...args: string[]) => askDoctor(lab(), host, ...args)

describe('ping', () => {
  test('passes every step from a kernel VTEP to a userspace node, by subnet', async () => {
    const { exitCode, verdicts } = await ping('host2', '10.244.1.0/24')
    expect([verdicts, exitCode]).toEqual(['good good good good good', 0])
  })

  test('a cut path fails at the underlay', async () => {
    onTestFinished(() => lab().heal())
    await lab().fault({ kind: 'cut', hosts: ['host1', 'host2'] })
    const { exitCode, verdicts, steps } = await ping('host1', '192.168.56.12', '-c', '1')
    expect([verdicts, exitCode]).toEqual(['good bad bad skipped skipped', 1])
    expect(steps[1]!.next).toContain('Check that the host is switched on')
  })

  test('lost packets are counted, and fail no step', async () => {
    // The second of every four requests: random loss may spare a whole series, and a lost last request is sent again.
    const { underlayAddress } = lab().host('host2')
    const requests = [underlayAddress, '10.244.2.0'].map(
      (address) => `ip daddr ${address} icmp type echo-request numgen inc mod 4 == 1`,
    )
    const restore = await dropInput(lab(), 'host2', ...requests)
    onTestFinished(async () => void (await restore()))
    const { exitCode, steps } = await ping('host1', 'host2', '-c', '20')
    const lossy = {
      verdict: 'warning',
      text: expect.stringContaining('15 of 20 answered'),
      next: expect.stringContaining('ping -c 100'),
    }
    expect(steps.slice(1, 3)).toMatchObject([lossy, lossy])
    expect(exitCode).toBe(0)
  })

  test('a time limit is exit code 3, an unknown node is 2', async () => {
    expect(await ping('host1', 'host2', '--timeout', '1ms')).toMatchObject({ exitCode: 3, result: 'timeout' })
    const unknown = await lab().exec('host1', flannelette('ping', 'host9'))
    expect(unknown).toMatchObject({ exitCode: 2, stdout: '', stderr: expect.stringContaining('host1, host2') })
  })
})

describe('doctor', () => {
  test('finds nothing on a host with the kernel as dataplane', async () => {
    const { exitCode, report } = await doctor('host2', '--peers', '--strict')
    expect(report).toMatchObject({ version: 1, healthy: true, warnings: 0 })
    expect(exitCode).toBe(0)
  })

  test('works for an unprivileged user, and fails for what it could not read', async () => {
    const user = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups']
    const { exitCode, stdout } = await lab().exec('host1', [...user, ...flannelette('doctor', '-o', 'json')])
    const { findings, errors } = JSON.parse(stdout) as {
      findings: { check: string; severity: string }[]
      errors: number
    }
    const unreadable = findings.filter(({ severity }) => severity === 'unseen').map(({ check }) => check)
    expect(unreadable).toEqual(expect.arrayContaining(['api-socket', 'port-owner', 'forward-policy']))
    // udev opens the device to all users, and a machine without udev may not.
    const opening = await lab().exec('host1', [...user, 'sh', '-c', ': <>/dev/net/tun'])
    expect(unreadable.includes('tun-device')).toBe(opening.exitCode !== 0)
    expect({ exitCode, errors }).toEqual({ exitCode: 1, errors: 0 })
  })

  test('reports the peer behind a cut path', async () => {
    onTestFinished(() => lab().heal())
    await lab().fault({ kind: 'cut', hosts: ['host1', 'host2'] })
    const { findings } = await doctor('host1', '--peers')
    expect(findings.filter(({ check }) => check === 'peer-matrix')).toMatchObject([
      { severity: 'error', message: expect.stringMatching(/192\.168\.56\.12 .* answers neither/) },
    ])
  })
})
