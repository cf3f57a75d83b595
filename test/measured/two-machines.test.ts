// The short set between two machines behind Debian's ufw, on a link of 100 Mbit/s. A plain iperf3 is the referee.
import { cpSync, existsSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { findEntry } from '../../src/bench/result.ts'
import { mustRunIn, type Place } from '../support/guests/place.ts'
import { temporaryDirectory } from '../support/host/temporary-directory.ts'
import {
  expectShortSet,
  linkedMachines,
  networkStates,
  savedResult,
  startBench,
  startBenchServer,
  typePrintedRules,
} from '../support/lab/two-machines.ts'

const ROOT_WITH_UFW = '/var/cache/flannelette-test/bookworm-managers'
const ENTER_ROOT = `root=$1; mount --bind -o ro $root $root; mount --bind $2 $root/etc/ufw; shift 2
  mount -t proc proc $root/proc; mount --rbind /dev $root/dev; mount -t tmpfs run $root/run; mount -t tmpfs tmp $root/tmp
  exec chroot $root env -u TMPDIR "$@"`

/** Enables ufw in the network of the machine, and returns where its commands are typed. */
async function enableUfw(machine: Place): Promise<Place> {
  const settings = `${temporaryDirectory()}/ufw`
  cpSync(`${ROOT_WITH_UFW}/etc/ufw`, settings, { recursive: true })
  const enter = ['unshare', '--mount', 'sh', '-ec', ENTER_ROOT, 'sh', ROOT_WITH_UFW, settings]
  const shell: Place = { start: (argv) => machine.start([...enter, ...argv]) }
  await mustRunIn(shell, ['sh', '-ec', 'ufw logging off; ufw --force enable'])
  return shell
}

test('the printed rules open the ports, and the stream agrees with iperf3 within 5 %', async (context) => {
  if (!existsSync(ROOT_WITH_UFW)) context.skip(`${ROOT_WITH_UFW} is missing; npm run test:part -- package makes it`)
  const { first, second } = await linkedMachines()
  const referee = first.start(['iperf3', '--server', '--one-off', '--forceflush'])
  onTestFinished(referee.kill)
  await expect.poll(() => referee.output.stdout, { timeout: 30_000 }).toContain('listening')
  const { end } = JSON.parse(await mustRunIn(second, ['iperf3', '--client', '192.0.2.1', '--json']))

  const shells = [await enableUfw(first), await enableUfw(second)]
  const server = await startBenchServer(first)
  expect(server.output.stdout).toContain('ufw allow in on eth0 from 192.0.2.0/24 to any port 5300:5306 proto tcp')
  await typePrintedRules(shells[0], server.output.stdout)
  const path = `${temporaryDirectory()}/result`
  await typePrintedRules(shells[1], (await startBench(second, ...server.flags, '--save', path).ended).stderr)

  const before = await networkStates(first, second)
  const { exitCode, stdout, stderr } = await startBench(second, ...server.flags, '--save', path).ended
  console.log(`${stdout}iperf3: ${end.sum_received.bits_per_second} bit/s`)
  expect(exitCode, stderr).toBe(0)
  expect(await networkStates(first, second)).toEqual(before)
  const result = await savedResult(second, path)
  expectShortSet(result, ['kernel', 'bare', 'ours'])
  const bitsPerSecond = findEntry(result, 'two hosts', 'bare').measures.tcp.gbitPerSecond.median * 1e9
  expect(Math.abs(bitsPerSecond / end.sum_received.bits_per_second - 1)).toBeLessThan(0.05)
  expect(stdout).toContain('The link was the limit')
})
