// `flannelette lab exercise`: faults for a learner to find. The name of an exercise tells its cause, so text shows the
// number only.
import { randomBytes } from 'node:crypto'
import { EXIT } from '../../base/errors.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { table } from '../../base/table.ts'
import { mark, terminalOf } from '../../base/terminal.ts'
import { sanitize } from '../../base/text.ts'
import { paragraph } from '../../base/wrap.ts'
import { CliCommand } from '../../command/command.ts'
import { interruption } from '../../command/interruption.ts'
import { checkTraffic, parseExercise, requireExercise, startLabExercise } from '../../learn/lab/exercises/exercise.ts'
import { failedPackets, type LabTrace, whileTracing } from '../../learn/lab/exercises/failed-packets.ts'
import { Lab } from '../../learn/lab/lab.ts'
import { type ExerciseState, hostFiles, labFiles } from '../../learn/lab/lab-state.ts'
import { LAB_DEFAULTS, labFlag } from '../../learn/lab/plan.ts'
import type { Journey } from '../../tools/trace/journey/journey.ts'
import { packetLine } from '../../tools/trace/journey/json-lines.ts'
import { journeyTitle, markedVerdict } from '../../tools/trace/view/journey-text.ts'
import { EXERCISE_NAMES, EXERCISES, type ExerciseName } from '../../tools/web/texts/exercise-catalog.ts'
import { aliasLine, uninstalledProgram } from './output.ts'
import { type LabFlags, labSubcommand, printResult } from './subcommand.ts'

export function exerciseCommand(): CliCommand {
  return new CliCommand('exercise')
    .description('find and repair a hidden fault in a lab')
    .example('flannelette lab exercise start 1', 'bring up a lab with the first fault')
    .example('flannelette lab exercise check', 'test a repair by traffic')
    .addCommand(listCommand())
    .addCommand(startCommand())
    .addCommand(hintCommand())
    .addCommand(checkCommand())
    .addCommand(solveCommand())
    .addCommand(stopCommand())
}

function listCommand(): CliCommand {
  return new CliCommand('list')
    .description('list the exercises, the easiest first')
    .outputForms()
    .example('flannelette lab exercise list', 'print numbers and titles')
    .example("flannelette lab exercise list -o json | jq -r '.exercises[].title'", 'print the titles')
    .action((flags: Pick<LabFlags, 'output'>) => {
      const exercises = EXERCISE_NAMES.map((name) => ({
        ...headingOf(name),
        needsKernel: !!EXERCISES[name].needsKernel,
      }))
      const rows = exercises.map((exercise) => [
        String(exercise.number),
        exercise.title,
        exercise.needsKernel ? 'kernel vxlan' : '-',
      ])
      printResult(flags, { exercises }, table(['EXERCISE', 'TITLE', 'NEEDS'], rows, terminalOf(process.stdout)))
    })
}

function startCommand(): CliCommand {
  return new CliCommand('start')
    .description('bring up a lab with a hidden fault, replacing any earlier exercise')
    .argument('<exercise>', 'number or name')
    .option('--name <name>', 'name of the lab', LAB_DEFAULTS.name)
    .option('--seed <text>', 'decides the addresses and the faulty host (default: random)')
    .option('--no-why', 'refuse `flannelette why` in this lab, also on its web page')
    .outputForms()
    .example('flannelette lab exercise start 1', 'start the first exercise')
    .example('flannelette lab exercise start 6 --seed ada', 'get the same lab each time')
    .example('flannelette lab exercise start 1 --no-why', 'let learners find the fault from packets')
    .action(async (word: string, flags: LabFlags & { readonly seed?: string; readonly why: boolean }) => {
      const name = parseExercise(word)
      const seed = flags.seed ?? randomBytes(2).toString('hex')
      const progress = (line: string) => void process.stderr.write(`${line}\n`)
      const wanted = { name, seed, isWhyOff: !flags.why }
      const lab = await startLabExercise(flags.name, wanted, { progress, signal: interruption() })
      const exercise = requireExercise(lab.name)
      const { story, prediction } = EXERCISES[name]
      const { question, choices } = prediction
      const data = { ...summaryOf(exercise), story, prediction: { question, choices }, pods: lab.pods }
      printResult(flags, data, startText(lab, exercise))
    })
}

function startText(lab: Lab, { name, seed }: ExerciseState): string {
  const { title, story, prediction } = EXERCISES[name]
  const choices = prediction.choices.map((choice, index) => `[${index + 1}] ${choice}`)
  const rows = lab.pods.map((pod) => {
    const host = lab.host(pod.host)
    return [host.name, host.dataplane, host.underlayAddress, pod.name, pod.address]
  })
  const store = `${labFiles(lab.name).store}; a host reaches it by the link ${hostFiles(lab.name, 'HOST').store}`
  const next = [
    labLine(lab.name, 'exercise', 'check'),
    labLine(lab.name, 'shell', 'host1'),
    labLine(lab.name, 'exercise', 'hint'),
  ].map((line) => `  ${line}\n`)
  return [
    wrapped(`${title} (seed ${sanitize(seed)})`, `Exercise ${headingOf(name).number}: `),
    wrapped(story),
    table(['HOST', 'DATAPLANE', 'UNDERLAY', 'POD', 'ADDRESS'], rows, terminalOf(process.stdout)),
    wrapped(store, 'store: '),
    wrapped([prediction.question, ...choices].join('\n'), 'predict: '),
    `try next:\n${aliasLine()}${next.join('')}`,
  ].join('\n')
}

/** A command about the running exercise. */
function runningCommand(name: string, about: string, example: string): CliCommand {
  return labSubcommand(name, about)
    .outputForms()
    .example(labLine(LAB_DEFAULTS.name, 'exercise', name), example)
    .example(labLine('ada', 'exercise', name), 'do the same in the lab named ada')
}

function hintCommand(): CliCommand {
  const command = runningCommand('hint', 'print the next of three hints', 'get the next hint')
  return command.action(async (flags: LabFlags) => {
    const before = requireExercise(flags.name)
    const all = EXERCISES[before.name].hints
    const hints = all.slice(0, before.hintsShown + 1)
    const exercise = { ...before, hintsShown: hints.length }
    await Lab.enter(flags.name).setExercise(exercise)
    const lines = hints.map((hint, index) => wrapped(hint, `hint ${index + 1} of ${all.length}: `))
    if (hints.length === all.length) lines.push(`the commands: ${labLine(flags.name, 'exercise', 'solve')}\n`)
    printResult(flags, { ...summaryOf(exercise), hints }, lines.join(''))
  })
}

function checkCommand(): CliCommand {
  return runningCommand('check', 'send small pings, large pings and TCP between all pods', 'test a repair')
    .example('flannelette lab exercise check -o json | jq .passed', 'grade it')
    .exitCodes({ failed: 'some traffic does not pass, or no exercise runs' })
    .action(async (flags: LabFlags) => {
      const exercise = requireExercise(flags.name)
      const lab = Lab.enter(flags.name)
      const { result: pairs, ...recording } = await whileTracing(lab.name, () => checkTraffic(lab))
      const failed = pairs.filter(({ ping, largePing, tcp }) => !(ping && largePing && tcp))
      const passed = failed.length === 0
      const packets = passed ? [] : failedPackets(recording, failed)
      const terminal = terminalOf(process.stdout)
      const cell = (isGood: boolean) => mark(isGood, terminal)
      const rows = pairs.map((pair) => [pair.from, pair.to, cell(pair.ping), cell(pair.largePing), cell(pair.tcp)])
      const verdict = passed
        ? `Solved.\n${causeText(exercise.name)}`
        : `${packetsText(packets, recording)}Not yet. For a hint: ${labLine(flags.name, 'exercise', 'hint')}\n`
      const text = `${table(['FROM', 'TO', 'PING', 'LARGE PING', 'TCP'], rows, terminal)}\n${verdict}`
      printResult(flags, { ...summaryOf(exercise), passed, pairs, packets: packets.map(packetLine) }, text)
      if (!passed) process.exitCode = EXIT.failed
    })
}

function packetsText(packets: readonly Journey[], { names, skipped }: LabTrace): string {
  const terminal = terminalOf(process.stdout)
  const lines = packets.map(
    (packet) => wrapped(journeyTitle(packet, names)) + wrapped(markedVerdict(packet, names, terminal), '  '),
  )
  return `${lines.join('')}${skipped.map((line) => wrapped(line)).join('')}\n`
}

function solveCommand(): CliCommand {
  const about = 'print the cause and the commands that repair it, without running them'
  return runningCommand('solve', about, 'read the solution').action(async (flags: LabFlags) => {
    const exercise = { ...requireExercise(flags.name), solutionShown: true }
    await Lab.enter(flags.name).setExercise(exercise)
    const { explanation, prediction } = EXERCISES[exercise.name]
    const text = `${causeText(exercise.name)}\nrepair:\n${aliasLine()}${exercise.repair.map((line) => `  ${line}\n`).join('')}`
    // A script that runs these commands has no aliases.
    const commands = exercise.repair.map((line) => line.replace(/^flannelette/, (name) => uninstalledProgram() ?? name))
    printResult(flags, { ...summaryOf(exercise), explanation, prediction, commands }, text)
  })
}

function stopCommand(): CliCommand {
  const command = runningCommand('stop', 'stop the exercise and remove its lab', 'stop the exercise')
  return command.action(async (flags: LabFlags) => {
    const summary = summaryOf(requireExercise(flags.name))
    await Lab.down(flags.name)
    printResult(flags, summary, `removed the lab of exercise ${summary.number}\n`)
  })
}

function headingOf(name: ExerciseName) {
  return { number: EXERCISE_NAMES.indexOf(name) + 1, name, title: EXERCISES[name].title }
}

/** The fields that all results about a running exercise have. */
function summaryOf({ name, seed, hintsShown, solutionShown, isWhyOff = false }: ExerciseState) {
  return { ...headingOf(name), seed, hintsShown, solutionShown, whyAllowed: !isWhyOff }
}

function causeText(name: ExerciseName): string {
  const { question, choices, answer } = EXERCISES[name].prediction
  const prediction = `${question}\n[${answer + 1}] ${choices[answer]}`
  return wrapped(EXERCISES[name].explanation, 'cause:  ') + wrapped(prediction, 'answer: ')
}

function labLine(lab: string, ...words: string[]): string {
  return shellCommand('flannelette', 'lab', ...words, ...labFlag(lab))
}

function wrapped(text: string, label = ''): string {
  return paragraph(text.split('\n'), terminalOf(process.stdout), label)
}
