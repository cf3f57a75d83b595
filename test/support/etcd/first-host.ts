// The commands of the first host on a store in a temporary directory, and nodes that are only a lease.
import { onTestFinished } from 'vitest'
import { parsePrefix } from '../../../dataplane/index.ts'
import { systemClock } from '../../../src/base/clock.ts'
import { inviteCommand } from '../../../src/cli/hosts/invite.ts'
import { nodesCommand } from '../../../src/cli/hosts/nodes.ts'
import { removeNodeCommand } from '../../../src/cli/hosts/remove-node.ts'
import { systemTools } from '../../../src/cli/setup/system-tools.ts'
import { tokenCommand } from '../../../src/cli/token.ts'
import type { CliCommand } from '../../../src/command/command.ts'
import type { Writers } from '../../../src/command/result.ts'
import { FlagValues } from '../../../src/config/flag-values.ts'
import { type RunOptions, runOptions } from '../../../src/config/options.ts'
import { openEtcdStore } from '../../../src/daemon/store/etcd/etcd-store.ts'
import { clientOptions, type NodeAccess } from '../../../src/setup/etcd/client.ts'
import { readVersions } from '../../../src/setup/etcd/member-http.ts'
import { admitterOfToken } from '../../../src/setup/hosts/own-login.ts'
import { newKey } from '../../../src/setup/logins/certificates.ts'
import type { Application } from '../../../src/setup/logins/login-request.ts'
import { type TokenAccess, verifyJoin } from '../../../src/setup/logins/redeem-token.ts'
import { rootOptions } from '../../../src/setup/logins/root-login.ts'
import type { SetupRequest } from '../../../src/setup/node/host-setup.ts'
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
    ...systemTools(),
    options: { ...optionsOfNode(), etcd: rootOptions(directory) },
    isMadeByInit: true,
    directory,
  })
  return {
    invite: (...words: string[]) => jsonOfCommand((output) => inviteCommand(output, directory), words),
    token: (...words: string[]) => jsonOfCommand((output) => tokenCommand(output, directory), words),
    nodes: () => jsonOfCommand((output, exit) => nodesCommand(output, exit, network), []),
    removeNode: (...words: string[]) =>
      jsonOfCommand((output, exit) => removeNodeCommand(output, exit, network), words),
  }
}

interface JoinLine {
  readonly address: string
  readonly token: string
}

/** Trades a token for a login as `join` does. */
export async function admit(line: JoinLine, name: string, more: Partial<Application> = {}, keyPem = newKey()) {
  return admitVerified(await verifyJoin({ address: line.address, token: line.token }), name, more, keyPem)
}

export function admitVerified(token: TokenAccess, name: string, more: Partial<Application> = {}, keyPem = newKey()) {
  const request = { clock: systemClock(), timeoutMs: 120_000, signal: new AbortController().signal } as SetupRequest
  return admitterOfToken(token, { request }).admit({ name, subnets: [], replaces: false, ...more }, keyPem)
}

/** Admits a host, and acquires its lease. */
export async function joinWith(line: JoinLine, hostName: string, address: string, subnet?: string) {
  const access = await admit(line, hostName, { subnets: subnet === undefined ? [] : [parsePrefix(subnet)!] })
  return { access, ...(await joinAs(access, hostName, address)) }
}

/** Resolves with whether the member answers a client with this certificate. That needs no user. */
export async function opensConnection(
  { caPem: ca, certPem: cert, keyPem: key }: Omit<NodeAccess, 'username' | 'password' | 'endpoints'>,
  url: string,
) {
  return (await readVersions(url, { ca, cert, key }, 20_000)) !== null
}

/** Acquires a lease as a daemon with this login does. */
export async function joinAs(access: NodeAccess, hostName: string, address: string, subnet: string | null = null) {
  const tools = { clock: systemClock(), log: new RecordingLog(), random: Math.random, hostName }
  const store = openEtcdStore(clientOptions(access), tools)
  onTestFinished(() => store.close())
  const reserved = (await store.readReservation?.()) ?? undefined
  return { store, lease: await store.acquire({ ...request(address, subnet), reserved }) }
}
