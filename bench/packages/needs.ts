// The programs that a command line of `flannelette bench` needs beyond those of a lab. The command's own parser reads the line.
import { benchCommand } from '../../src/bench/command/bench.ts'
import { type BenchFlags, checkFlags } from '../../src/bench/command/measure.ts'
import { CONTESTANTS, type Contestant } from '../../src/bench/contestants.ts'
import { MEASURE_NAMES, MEASURES } from '../../src/bench/measures.ts'
import { isStandardSet, STANDARD_MEASURES } from '../../src/bench/plan.ts'

const ignore = (): void => {}

/** Returns `null` for a line that measures nothing: one that is wrong, asks for help, or compares files. */
export function programsOfBench(args: readonly string[]): string[] | null {
  let programs: string[] | null = null
  const bench = benchCommand({ out: ignore, err: ignore }, ignore)
  for (const command of bench.tree) command.exitOverride().configureOutput({ writeOut: ignore, writeErr: ignore })
  for (const command of bench.commands) {
    command.action(() => {
      if (command.name() === 'serve') programs = []
      if (command.name() === 'run') programs = programsOfRun(command.opts())
    })
  }
  try {
    bench.parse(args, { from: 'user' })
  } catch {
    // The command itself says what is wrong.
    return null
  }
  return programs
}

function programsOfRun(flags: BenchFlags): string[] {
  checkFlags(flags, flags.save ?? false)
  const hasLabs = flags.to === undefined
  const isStandard = hasLabs && isStandardSet(flags)
  const chosen = flags.measure === 'all' ? MEASURE_NAMES : flags.measure
  const wanted = isStandard ? STANDARD_MEASURES : chosen
  const measures = wanted === undefined || wanted === 'short' ? [] : wanted
  const known: Readonly<Record<string, Contestant>> = CONTESTANTS
  const names = flags.contestant ?? (isStandard ? Object.keys(known) : [])
  const contestants = [...names.map((name) => known[name]), ...Object.values({ ...flags.variant, ...flags.build })]
  const peers = (flags.peer ?? []).map(({ name }) => name)
  const usesWireguard = peers.includes('wireguard-go') || contestants.some((one) => one?.forwarder === 'wireguard-go')
  return [
    ...measures.flatMap((name) => (hasLabs || !MEASURES[name].needsLab ? (MEASURES[name].programs ?? []) : [])),
    ...(measures.includes('sockperf') ? ['sockperf'] : []),
    ...(usesWireguard ? ['wireguard-go', 'wg'] : []),
    ...(peers.includes('flanneld') ? ['etcd', 'etcdctl', 'iptables'] : []),
  ]
}
