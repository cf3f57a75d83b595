// The CPU time of `explain` and of `tshark -n` for wrk's packets in VXLAN. Both print a line for each packet.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { withOwnProgram } from '../../src/base/own-program.ts'
import { run } from '../../src/host/command.ts'
import { median } from '../median.ts'
import { type BusyLab, ROUNDS, runWrk } from './busy-lab.ts'

const PACKETS = 200_000
const LIMIT_MS = 600_000

export async function measureExplain(lab: BusyLab): Promise<Record<string, string>> {
  const directory = mkdtempSync(`${tmpdir()}/bench-trace-`)
  const small = `${directory}/small.pcap`
  const large = `${directory}/large.pcap`
  const explain = (file: string) => costOf(withOwnProgram(['flannelette', 'explain', file]), lab.signal)
  try {
    await record(lab, large, 10 * PACKETS)
    await run(['editcap', '-F', 'pcap', '-r', large, small, `1-${PACKETS}`], { timeoutMs: LIMIT_MS })
    const ours: number[] = []
    const theirs: number[] = []
    for (let round = 0; round < ROUNDS; round++) {
      ours.push((await explain(small)).seconds)
      theirs.push((await costOf(['tshark', '-n', '-r', small], lab.signal)).seconds)
    }
    const tenfold = await explain(large)
    return {
      'CPU time ÷ that of tshark': `${(median(ours) / median(theirs)).toFixed(2)} (${median(ours).toFixed(1)} s)`,
      'CPU time for ten times the packets': `${(tenfold.seconds / median(ours)).toFixed(1)} times`,
      'peak memory for them': `${tenfold.peakMib.toFixed(0)} MiB`,
    }
  } finally {
    rmSync(directory, { recursive: true })
  }
}

/** Runs wrk until the file has so many packets. */
async function record(lab: BusyLab, file: string, packets: number): Promise<void> {
  let isRecording = true
  const tcpdump = ['sh', '-c', `exec tcpdump -B 65536 -i eth0 -c ${packets} -w - udp >"$0"`, file]
  const recorded = run(tcpdump, { ...lab.clientHost, signal: lab.signal, timeoutMs: LIMIT_MS }).finally(() => {
    isRecording = false
  })
  const load = async () => {
    while (isRecording) await runWrk(lab, 3)
  }
  await Promise.all([recorded, load()])
}

/** Needs GNU time. */
async function costOf(argv: readonly string[], signal: AbortSignal): Promise<{ seconds: number; peakMib: number }> {
  const output = await run(['sh', '-c', 'exec time -f "%U %S %M" "$@" 2>&1 >/dev/null', 'sh', ...argv], {
    signal,
    timeoutMs: LIMIT_MS,
  })
  const [user, system, peakKib] = output.trim().split(/\s/).slice(-3).map(Number)
  return { seconds: user! + system!, peakMib: peakKib! / 1024 }
}
