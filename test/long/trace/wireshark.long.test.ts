// Captures of real labs, as Wireshark's programs and tcpdump read them: files, pipes, the profile and extcap.

import { chmodSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, describe, expect, test } from 'vitest'
import { attempt, type CommandResult, inNamespace } from '../../../src/host/command.ts'
import { commandsOfSteps, printedSteps } from '../../support/commands/remedy-steps.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { labUnderTest } from '../../support/lab/lab-under-test.ts'
import {
  captureFile,
  ipPacketsIn,
  needCaptureTools,
  readAll,
  toolLines,
  tsharkFields,
} from '../../support/trace/capture-tools.ts'
import { packetLines, startTrace, traceResult } from '../../support/trace/running-trace.ts'

beforeEach(needCaptureTools)

/** Returns the environment of a user who has installed the profile. */
function userWithProfile() {
  const HOME = temporaryDirectory()
  const env = { HOME, XDG_CONFIG_HOME: join(HOME, '.config') }
  toolLines(flannelette('trace', '--install-wireshark-profile'), env)
  return env
}

describe('in a dual-stack lab', () => {
  const lab = labUnderTest({ name: 'shark', hosts: 2, pods: 1, family: 'dual' })

  async function whilePinging(argv: readonly string[], env: Record<string, string> = {}): Promise<CommandResult> {
    let isRunning = true
    const variables = Object.entries(env).map((entry) => entry.join('='))
    const result = attempt(['env', ...variables, ...argv], { timeoutMs: 240_000 }).finally(() => (isRunning = false))
    while (isRunning) await lab().exec('pod1.1', ['ping', '-c', '2', '-i', '0.5', '10.244.2.2'])
    return result
  }

  test.each([
    ['ipv4', 'flannel.1', 'ip', 98, 148],
    ['ipv6', 'flannel-v6.1', 'ipv6', 118, 188],
  ] as const)(
    'the packet ID of the trace joins all capture points of a ping, %s',
    async (family, device, ip, inner, outer) => {
      const file = captureFile()
      const words = '--lab shark --max-delay 30s -c 2 host pod1.1'
      const [json, capture] = await Promise.all([
        startTrace(`-o json ${words}`),
        startTrace(`--pcapng ${file} ${words}`),
      ])
      await lab().ping('pod1.1', 'pod2.1', { family })
      expect(await capture.ended).toMatchObject({
        exitCode: 0,
        stdout: '',
        stderr: expect.stringContaining('-d udp.port==8472,vxlan'),
      })
      const filter = `frame.packet_id == ${packetLines(await json.ended)[0]!.id} && !(_ws.expert.severity == error)`
      const options = ['-C', 'flannelette', '-o', 'udp.check_checksum:TRUE', '-r', file, '-Y', filter]
      expect(
        tsharkFields(
          options,
          ['frame.interface_name', `${ip}.dst_host`, 'vxlan.vni', 'frame.cap_len'],
          userWithProfile(),
        ),
      ).toEqual([
        [`host1:${device}`, 'pod2.1', '', `${inner}`],
        ['host1:eth0', 'host2|pod2.1', '1', `${outer}`],
        ['host2:eth0', 'host2|pod2.1', '1', `${outer}`],
        [`host2:${device}`, 'pod2.1', '', `${inner}`],
      ])
      expect(toolLines(['tcpdump', '-nr', file]).filter((line) => line.includes('echo re'))).toHaveLength(8)
    },
  )

  test('a TCP transfer has no malformed packet, whole or with a snap length', async () => {
    const files = [captureFile(), captureFile()]
    const traces = await Promise.all(
      ['', ' -s 128'].map((snap, index) => startTrace(`--lab shark -w ${files[index]}${snap} tcp`)),
    )
    const server = lab().exec('pod2.1', ['iperf3', '-s', '-1'], { timeoutMs: 90_000 })
    const send = async () => (await lab().exec('pod1.1', ['iperf3', '-c', '10.244.2.2', '-n', '1M'])).exitCode
    await expect.poll(send, { timeout: 60_000 }).toBe(0)
    await server
    const user = userWithProfile()
    for (const [index, { child, ended }] of traces.entries()) {
      await expect.poll(() => readFileSync(files[index]!).includes('parent='), { timeout: 60_000 }).toBe(true)
      child.kill('SIGINT')
      expect((await ended).exitCode).toBe(0)
      // Heuristic dissectors could claim the random payload.
      const tshark = ['tshark', '-C', 'flannelette', '-d', 'tcp.port==5201,echo', '-r', files[index]!]
      expect(toolLines([...tshark, '-Y', '_ws.malformed || !tcp || frame.time_delta < 0'], user)).toEqual([])
    }
  })

  test('extcap lists the lab and its hosts, and tshark captures from one', async () => {
    const user = userWithProfile()
    expect(toolLines(['tshark', '-D'], user).join()).toContain('flannelette-shark (flannelette: all hosts of shark)')
    const tshark = 'tshark -i flannelette-shark.host2 -c 2 -T fields -e frame.interface_name -f'.split(' ')
    expect(await whilePinging([...tshark, 'src host pod2.1'], user)).toMatchObject({
      exitCode: 0,
      stdout: 'host2:flannel.1\nhost2:eth0\n',
    })
    expect((await whilePinging([...tshark, 'ip.addr == 1'], user)).stderr).toContain('display filter')
  })

  test('--wireshark under sudo runs it as the caller with a temporary profile, and ends with it', async () => {
    const directory = temporaryDirectory()
    chmodSync(directory, 0o755)
    const script = '#!/bin/sh\necho "$WIRESHARK_CONFIG_DIR"; id -u; cat | tshark -r - -c 2'
    writeFileSync(join(directory, 'wireshark'), script, { mode: 0o755 })
    const env = { PATH: `${directory}:${process.env.PATH}`, SUDO_USER: 'daemon', SUDO_UID: '1' }
    const result = await whilePinging(flannelette('trace', '--lab', 'shark', '--wireshark', 'src host pod1.1'), env)
    expect(result, result.stderr).toMatchObject({
      exitCode: 0,
      stdout: expect.stringMatching(/\n1\n.*eth0 +pod1.1 .* pod2.1 +ICMP/s),
    })
    expect(existsSync(result.stdout.split('\n')[0]!)).toBe(false)
  })

  test.each(['/dev/full', '/missing/file'])('%s ends the trace with an error', async (path) => {
    expect(await traceResult(`--lab shark -w ${path}`)).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining(`cannot write ${path}`),
    })
  })

  test.each(['dumpcap -i flannel.1 -f', 'dumpcap -i any -f', 'tcpdump -Z root --nano -i any'])(
    'the reader takes the capture of %s',
    async (command) => {
      const file = captureFile()
      await whilePinging(inNamespace(lab().namespace('host1'), [...command.split(' '), 'icmp', '-c', '1', '-w', file]))
      const [packet] = await readAll([readFileSync(file)])
      expect((await ipPacketsIn(readFileSync(file)))[0]).toHaveLength(84)
      expect(Math.abs(Number(packet!.timeNs) / 1e6 - Date.now())).toBeLessThan(300_000)
    },
  )
})

describe('with the udp backend', () => {
  const lab = labUnderTest({ name: 'sharkudp', hosts: 2, pods: 1, backend: 'udp' })

  test('the profile and the printed command both decode the tunnel', async () => {
    const file = captureFile()
    const { stderr } = await traceResult(`--lab sharkudp --max-delay 30s -c 2 -w ${file} icmp`, () =>
      lab().ping('pod1.1', 'pod2.1'),
    )
    const [decode] = commandsOfSteps(printedSteps(stderr))
    for (const command of [decode!, `tshark -C flannelette -r ${file}`]) {
      expect(toolLines([...command.split(' '), '-Y', 'udp && icmp'], userWithProfile())).toHaveLength(4)
    }
  })
})
