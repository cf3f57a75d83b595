// The commands of the first host on a store in a temporary directory, and nodes that are only a lease.
import { onTestFinished } from 'vitest'
import { systemClock } from '../../../src/base/clock.ts'
import { inviteCommand } from '../../../src/cli/hosts/invite.ts'
import { nodesCommand } from '../../../src/cli/hosts/nodes.ts'
import { removeNodeCommand } from '../../../src/cli/hosts/remove-node.ts'
import { tokenCommand } from '../../../src/cli/token.ts'
import type { CliCommand } from '../../../src/command/command.ts'
import type { Writers } from '../../../src/command/result.ts'
import { FlagValues } from '../../../src/config/flag-values.ts'
import { type RunOptions, runOptions } from '../../../src/config/options.ts'
import { openEtcdStore } from '../../../src/daemon/store/etcd/etcd-store.ts'
import { clientOptions, type NodeAccess } from '../../../src/setup/etcd/client.ts'
import { rootOptions } from '../../../src/setup/members/provision.ts'
import { RecordingLog } from '../host/recording-log.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { request } from './store-harness.ts'

/** Returns the options of a node without state. */
export function optionsOfNode(): RunOptions {
  return runOptions(new FlagValues(new Map([['state-dir', [temporaryDirectory()]]]), {}))
}

/** Runs a command with `--json`, and resolves with its result and its exit code. */
export async function jsonOfCommand(
  create: (output: Writers, exit: (code: number) => void) => CliCommand,
  words: string[],
) {
  let text = ''
  let exitCode = 0
  const out = (printed: string) => {
    text += printed
  }
  const command = create({ out, err: () => {} }, (code) => {
    exitCode = code
  })
  await command.parseAsync([...words, '--json'], { from: 'user' })
  return { ...JSON.parse(text), exitCode }
}

export function firstHost(directory: string) {
  const network = async () => ({
    options: { ...optionsOfNode(), etcd: rootOptions(directory) },
    isMadeByInit: true,
    directory,
  })
  return {
    invite: (...words: string[]) => jsonOfCommand((output) => inviteCommand(output, directory), words),
    token: (...words: string[]) => jsonOfCommand((output) => tokenCommand(output, directory), words),
    nodes: () => jsonOfCommand((output) => nodesCommand(output, network), []),
    removeNode: (...words: string[]) =>
      jsonOfCommand((output, exit) => removeNodeCommand(output, exit, network), words),
  }
}

/** Acquires a lease as a daemon with this login does. */
export async function joinAs(access: NodeAccess, hostName: string, address: string, subnet: string | null = null) {
  const tools = { clock: systemClock(), log: new RecordingLog(), random: Math.random, hostName }
  const store = openEtcdStore(clientOptions(access), tools)
  onTestFinished(() => store.close())
  const reserved = (await store.readReservation?.()) ?? undefined
  return { store, lease: await store.acquire({ ...request(address, subnet), reserved }) }
}
