// `explain` on what capture programs record in a lab, with the tables of the daemon and with a copy of its leases.
import { cpSync } from 'node:fs'
import { expect, test, vi } from 'vitest'
import { shellWord } from '../../../src/base/text.ts'
import { loadNodeEngines } from '../../../src/cli/trace/node-engines.ts'
import { hostFiles } from '../../../src/learn/lab/lab-state.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { labUnderTest } from '../../support/lab/lab-under-test.ts'

const lab = labUnderTest({ name: 'explain', hosts: 2, pods: 1, family: 'dual' })
const EXPLAIN = flannelette('explain').map(shellWord).join(' ')
const TUNNEL = `'udp port 8472 and udp[4:2] > 100'`

/** Runs a pipeline on host1 while it pings host2 through the tunnel; returns the packets of the JSON. */
async function explained(pipeline: string): Promise<{ prediction: { verdict: string } }[]> {
  const script = `ping -q -i 0.2 -c 300 10.244.2.0 >/dev/null 2>&1 & timeout 50 ${pipeline} --json; kill $!`
  const { stdout, stderr } = await lab().exec('host1', ['sh', '-c', script], { timeoutMs: 90_000 })
  expect(stdout, stderr).not.toBe('')
  expect(stderr).not.toContain('no userspace dataplane answers')
  return JSON.parse(stdout).packets
}

test.each([
  [`tcpdump -n -c8 -i eth0 -XX ${TUNNEL}`, 'ethernet', 'delivered'],
  [`tcpdump -n -c8 -i any -xx ${TUNNEL}`, 'sll2', 'delivered'],
  [`tcpdump -c8 -i any --nano -w - ${TUNNEL}`, 'sll2', 'delivered'],
  [`dumpcap -c8 -i any -y LINUX_SLL -w - -f ${TUNNEL}`, 'sll', 'delivered'],
  ['tcpdump -c8 -i flannel.1 -w - icmp', 'ipv4', 'not-simulated'],
])('%s', async (capture, layer, replyVerdict) => {
  const packets = await explained(`${capture} | ${EXPLAIN} --simulate`)
  expect(packets).toMatchObject(
    Array(8).fill({ start: { layer }, summary: expect.stringContaining('ICMP echo'), problems: [] }),
  )
  expect(new Set(packets.map(({ prediction }) => prediction.verdict))).toEqual(new Set(['sent', replyVerdict]))
})

test('a copy of the lease files gives the engines of the daemon', async () => {
  const directory = hostFiles('explain', 'host1').stateDirectory
  const copy = temporaryDirectory()
  const notices: string[] = []
  const enginesIn = async (path: string) =>
    (await loadNodeEngines(path, (text) => notices.push(text))).map(
      ({ settings: { mergeTcp, mergeUdp, ...settings }, port, entries }) => ({ settings, port, entries }),
    )
  const live = await enginesIn(directory)
  expect(notices).toEqual([])
  await vi.waitFor(async () => {
    for (const name of ['lease.json', 'leases.json']) cpSync(`${directory}/${name}`, `${copy}/${name}`)
    expect(live).toMatchObject(await enginesIn(copy))
  }, 10_000)
})
