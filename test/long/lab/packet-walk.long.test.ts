// Types the commands and the tasks of docs/packet-walk.md into two terminals, and compares the results with the answers.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import { shellCommand } from '../../../src/base/shell-command.ts'
import { run } from '../../../src/host/command.ts'
import { codeBlocks } from '../../support/docs/code-blocks.ts'
import { TaskPage } from '../../support/docs/task-page.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { labUser, USER_LIMIT } from '../../support/lab/lab-user.ts'
import { openTunnelTerminal } from '../../support/lab/tunnel-terminal.ts'
import { ROOT, textOf } from '../../support/rules/source-tree.ts'

const PAGE = 'docs/packet-walk.md'
const [FIRST_TERMINAL = '', SECOND_TERMINAL = ''] = codeBlocks(textOf(PAGE), 'sh')
const ANSWERS = textOf('docs/exercises/solutions.md').match(/dropped on host\d: [a-z-]+/g) ?? []

/** Returns what the comments in the check of task 4 ask the student to look at. */
function leaseResults(output: string) {
  return { hasRoute: output.includes('10.244.3.0/24 dev flannel.1'), pings: output.match(/\d of 1/g) }
}

/** Returns what the comments in the check of task 5 ask the student to look at. */
function sourceResults(output: string) {
  const [before, after] = [...output.matchAll(/IcmpInEchos +(\d+)/g)].map(([, count]) => Number(count))
  return { forged: after! - before!, pings: output.match(/\d of 1/g) }
}

async function typePage(asUser: (words: string[]) => string[]): Promise<void> {
  const definition = `flannelette() { ${shellCommand(...flannelette())} "$@"; }`
  const shell = (lines: string): string[] => asUser(['bash', '-c', `${definition}\n${lines}`])
  const pingThrough = async (commands: string, check = SECOND_TERMINAL): Promise<string> => {
    const terminal = await openTunnelTerminal(shell(commands))
    const output = await run(shell(check), USER_LIMIT)
    expect(await terminal.pressCtrlC(), terminal.output()).toBe(0)
    expect(terminal.output()).not.toContain('error')
    return output
  }

  const unchanged = await pingThrough(FIRST_TERMINAL)
  expect(unchanged).toContain('1 of 1 answered')
  expect(unchanged).not.toContain('dropped')

  const tasks = new TaskPage(PAGE)
  for (const number of [1, 2, 3]) {
    const output = await pingThrough(tasks.commands('Three tasks', number))
    expect(output).toContain('0 of 1 answered')
    expect(output.trimEnd().split('\n').at(-1), output).toContain(ANSWERS[number - 1])
    expect(output).toMatch(/Z \(\w+ ago\)/)
  }

  const start = FIRST_TERMINAL.trimEnd().split('\n').at(-1)!
  const startWith = (answer: string): string =>
    `${shellCommand('git', 'apply', `${ROOT}/docs/exercises/${answer}.patch`)} && ${start}`
  const leaseCheck = tasks.commands('Extend the tunnel', 4)
  const sourceCheck = tasks.commands('Extend the tunnel', 5)
  expect(leaseResults(await pingThrough(start, leaseCheck))).toEqual({ hasRoute: true, pings: ['1 of 1', '1 of 1'] })
  expect(sourceResults(await pingThrough(start, sourceCheck))).toEqual({ forged: 1, pings: ['1 of 1'] })
  const following = await pingThrough(startWith('follow-leases'), leaseCheck)
  expect(leaseResults(following)).toEqual({ hasRoute: false, pings: ['1 of 1', '0 of 1'] })
  const refusing = await pingThrough(startWith('check-source'), sourceCheck)
  expect(sourceResults(refusing)).toEqual({ forged: 0, pings: ['1 of 1'] })
  expect(tasks.unused).toEqual([])
  await run(shell('flannelette lab down'), USER_LIMIT)
}

/** The page names no lab, so root gets a separate /run, without the labs of other tests. */
async function rootWithoutLabs(): Promise<(words: string[]) => string[]> {
  const directory = temporaryDirectory()
  const holder = spawn('unshare', [
    '--mount',
    'sh',
    '-ec',
    'mount -t tmpfs -o mode=755 tmpfs /run; echo ready; exec cat',
  ])
  await once(holder.stdout, 'data')
  const command = (words: string[]): string[] => [
    'nsenter',
    '--mount',
    `--target=${holder.pid}`,
    'env',
    '-C',
    directory,
    ...words,
  ]
  onTestFinished(async () => {
    await run(command(flannelette('lab', 'down')), USER_LIMIT).finally(() => holder.stdin.end())
  })
  return command
}

test('the tunnel and its tasks work as root', async () => {
  await typePage(await rootWithoutLabs())
})

test("they work without root, and leave only the student's files", { tags: ['user-namespaces'] }, async () => {
  const { command, leftovers } = labUser()
  await typePage(command)
  await expect.poll(leftovers, { timeout: 60_000 }).toEqual(['mac.ts', 'peer.ts', 'tunnel.ts', 'vni.ts'])
})
