// Carries out `flannelette bench run`: checks its flags, runs the plan, and prints and saves each result as soon as it exists.

import { writingProblem } from '../../base/atomic-file.ts'
import { checkCount } from '../../base/check-count.ts'
import { EXIT, usageError } from '../../base/errors.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { MASK, maskSecrets } from '../../base/secrets.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { interruption } from '../../command/interruption.ts'
import type { Writers } from '../../command/result.ts'
import { deviceKindBlocker } from '../../host/device-support.ts'
import { labsThatFit } from '../contestants.ts'
import { OTHER_OVERLAYS } from '../peers/replace-daemons.ts'
import { type BenchSelection, isStandardSet, planBench, selectMeasures } from '../plan.ts'
import type { BenchResult } from '../result.ts'
import { MAX_ROUND_SECONDS } from '../round.ts'
import { type BenchOptions, runBench } from '../run.ts'
import { type RoundSchedule, SHORT_DEADLINE_MS, SHORT_ROUND_MS } from '../schedule.ts'
import { TunnelClient } from '../two-machines/client.ts'
import { planTwoMachines } from '../two-machines/paths.ts'
import type { BenchServer } from '../two-machines/protocol.ts'
import { ResidentLoad } from '../two-machines/resident-load.ts'
import { withTunnels } from '../two-machines/tunnels.ts'
import { type BenchForm, RunOutput } from './output.ts'
import { requireBenchPrograms, requireRootForBench } from './requirements.ts'

export interface BenchFlags extends BenchSelection {
  readonly to?: BenchServer
  readonly secret?: string
  readonly rounds: number
  /** Milliseconds. */
  readonly time: number
  readonly save?: string | false
  readonly output: BenchForm
}

/** Returns whether the command line has a flag, which otherwise has its default. */
type IsGiven = (flag: 'rounds' | 'time') => boolean

interface MeasureResult {
  readonly result: BenchResult
  /** What ended the run early; `undefined` if nothing did. */
  readonly stoppedBy: unknown
}

/** Resolves with the exit code. @throws FlanneletteError, also after the output of a run that ended early */
export async function measureAndReport(flags: BenchFlags, isGiven: IsGiven, writers: Writers): Promise<number> {
  const { save = `bench-${new Date().toISOString().replace(/:|\.\d+/g, '')}` } = flags
  checkFlags(flags, save)
  const output = new RunOutput(writers, flags.output, save)
  const command = shellCommand('flannelette', ...process.argv.slice(2))
  const options: Omit<BenchOptions, 'signal'> = {
    ...scheduleOf(flags, isGiven),
    congestion: flags.congestion,
    command: flags.secret === undefined ? command : maskSecrets(command).replaceAll(MASK, 'SECRET'),
    progress: (line) => output.progress(line),
    warn: (line) => output.warn(line),
    onMeasured: (name, entries, result) => output.measured(name, entries, result),
  }
  const run = flags.to === undefined ? runInLabs(flags, options) : runWithTunnels(flags.to, flags, options)
  const { result, stoppedBy } = await run.finally(() => output.clearProgress())
  const isWorthKeeping = result.entries.some(
    ({ measures }) => stoppedBy === undefined || Object.keys(measures).length > 0,
  )
  if (isWorthKeeping) output.finish(result, stoppedBy === undefined)
  if (stoppedBy !== undefined) throw stoppedBy
  return result.failures.length === 0 ? EXIT.ok : EXIT.failed
}

export function checkFlags({ rounds, time, mtu = [], to, secret }: BenchFlags, save: string | false): void {
  checkCount('--rounds', rounds, 1, 100)
  checkCount('--time', time / 1000, 1, MAX_ROUND_SECONDS)
  for (const bytes of mtu) checkCount('--mtu', bytes, 1400, 9216)
  if ((to === undefined) !== (secret === undefined)) {
    const remedy = steps(
      step('Start the server.', sh`flannelette bench serve`, 'the other machine'),
      'Then run the command that it prints on this machine.',
    )
    throw usageError('--to and --secret must be used together', remedy)
  }
  const problem = save === false ? null : writingProblem(`${save}.json`)
  if (problem !== null) throw usageError(`cannot write ${save}.json: ${problem}`, 'Choose another path with --save.')
}

/** A user who chooses the rounds gets all of them, however long that takes. */
function scheduleOf({ to, measure, rounds, time }: BenchFlags, isGiven: IsGiven): RoundSchedule {
  const isShort = measure === 'short' || (measure === undefined && to !== undefined)
  if (!isShort) return { rounds, seconds: time / 1000 }
  const hasOwnTime = isGiven('time')
  return {
    set: 'short',
    rounds,
    seconds: (hasOwnTime ? time : SHORT_ROUND_MS) / 1000,
    deadlineMs: hasOwnTime || isGiven('rounds') ? undefined : SHORT_DEADLINE_MS,
  }
}

async function runInLabs(flags: BenchFlags, options: Omit<BenchOptions, 'signal'>): Promise<MeasureResult> {
  const notes: string[] = []
  if (isStandardSet(flags)) {
    notes.push('For a result in two minutes, add --measure short. This is the long set; Ctrl-C keeps what is measured.')
  }
  const lacksVxlan = options.set === 'short' && (await deviceKindBlocker('vxlan').catch(() => null)) !== null
  const plan = planBench({ ...(lacksVxlan ? { contestant: ['kernel', 'bare', 'ours'] } : {}), ...flags }, (line) =>
    notes.push(line),
  )
  requireRootForBench()
  requireBenchPrograms(flags.peer?.flatMap(({ name, program }) => [program, 'ping', ...OTHER_OVERLAYS[name].needs]))
  for (const line of notes) options.warn(line)
  const signal = interruption()
  const result = await runBench(plan, { ...options, signal, maxOpen: labsThatFit() })
  return { result, stoppedBy: signal.reason }
}

async function runWithTunnels(
  server: BenchServer,
  flags: BenchFlags,
  options: Omit<BenchOptions, 'signal'>,
): Promise<MeasureResult> {
  const measures = selectMeasures(flags.measure ?? 'short', false, options.warn)
  requireRootForBench()
  requireBenchPrograms()
  const credentials = { secret: flags.secret!, roundSeconds: options.seconds, signal: interruption() }
  return withTunnels(async (tunnels) => {
    const client = await TunnelClient.connect(server, credentials)
    const load = new ResidentLoad(client.signal)
    try {
      const plan = await planTwoMachines({ client, tunnels, load }, measures)
      const sampleServer = () => client.ask<number>({ verb: 'busy' })
      const result = await runBench(plan, { ...options, signal: client.signal, sampleServer })
      return { result, stoppedBy: client.signal.reason }
    } finally {
      await load.stop()
      await client.close()
    }
  })
}
