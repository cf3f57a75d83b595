// `flannelette cleanup`: shows and removes all devices, routes, rules and files of flannelette on this host.
import { createInterface } from 'node:readline/promises'
import { Command } from 'commander'
import { usageError } from '../base/errors.ts'
import { pluralize } from '../base/text.ts'
import { DEFAULT_STATE_DIRECTORY, DEFAULT_SUBNET_FILE } from '../config/flag-table.ts'
import { type CleanupPlan, type CleanupStep, planCleanup, runCleanup, stepText } from '../node/cleanup.ts'
import { nodeFile } from './option-values.ts'

const EXAMPLES = `Examples:
  flannelette cleanup --dry-run       what would be done, as commands for a shell
  flannelette cleanup --yes           device, routes, firewall rules, subnet.env
  flannelette cleanup --yes --state   also the persisted MAC and lease
`

const EXITS = `
Exit codes: 0 done, also when nothing was there; 1 failed, or a daemon runs here; 2 wrong usage; 5 not permitted
`

interface Flags {
  readonly yes?: boolean
  readonly dryRun?: boolean
  readonly state?: boolean
  readonly dockerOptsFile?: string
}

export function cleanupCommand(): Command {
  return new Command('cleanup')
    .description('remove everything of flannelette from this host; the lease in the store stays until it expires')
    .addHelpText('before', EXAMPLES)
    .addHelpText('after', EXITS)
    .option('-y, --yes', 'run the commands without asking')
    .option('-n, --dry-run', 'only print the commands')
    .option('--state', 'also remove MAC, lease and peers of this node: it may get another subnet next time')
    .option('--subnet-file <path>', 'subnet file, removed if it belongs to this node', DEFAULT_SUBNET_FILE)
    .option('--docker-opts-file <path>', 'Docker options, removed if made from the subnet file')
    .option('--state-dir <path>', 'state directory of the node', DEFAULT_STATE_DIRECTORY)
    .action(async (flags: Flags, command: Command) => {
      const { dockerOptsFile, state = false } = flags
      const options = {
        subnetFile: nodeFile(command, 'subnetFile', ({ subnetFile }) => subnetFile),
        stateDirectory: nodeFile(command, 'stateDir', ({ stateDirectory }) => stateDirectory),
        ...(dockerOptsFile === undefined ? {} : { dockerOptsFile }),
        state,
      }
      const plan = await planCleanup(options)
      for (const sentence of plan.kept) process.stderr.write(`${sentence}\n`)
      if (flags.dryRun === true)
        return void process.stdout.write(plan.steps.map((step) => `${stepText(step)}\n`).join(''))
      if (plan.steps.length === 0) return void process.stderr.write('nothing of flannelette is on this host\n')
      if (flags.yes !== true && !(await confirm(plan))) return
      const skipped = await runCleanup(options, plan)
      const removed = pluralize(plan.steps.length - skipped.length, 'thing')
      process.stderr.write(`removed: ${removed} of flannelette\n${skipped.map(skippedText).join('')}`)
    })
}

function skippedText(step: CleanupStep): string {
  return `skipped, because the host has changed meanwhile: ${stepText(step)}\n`
}

/** Asks the operator. @throws FlanneletteError `usage` without a terminal */
async function confirm({ steps }: CleanupPlan): Promise<boolean> {
  if (!process.stdin.isTTY) {
    throw usageError(
      'cleanup asks before it removes anything, and there is no terminal',
      'use --yes, or --dry-run to print the commands',
    )
  }
  process.stderr.write(steps.map((step) => `  ${stepText(step)}\n`).join(''))
  const prompt = createInterface({ input: process.stdin, output: process.stderr })
  try {
    return /^y(es)?$/i.test((await prompt.question('Run these commands? [y/N] ')).trim())
  } finally {
    prompt.close()
  }
}
