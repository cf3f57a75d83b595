// The store of `flannelette init` in a temporary directory, with its etcd as a child of the test.
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { onTestFinished } from 'vitest'
import { systemClock } from '../../../src/base/clock.ts'
import { retrying } from '../../../src/base/poll.ts'
import { systemTools } from '../../../src/cli/setup/system-tools.ts'
import { attempt, inNamespace } from '../../../src/host/command.ts'
import type { NodeAccess } from '../../../src/setup/etcd/client.ts'
import { storePaths } from '../../../src/setup/etcd/layout.ts'
import { etcdArguments } from '../../../src/setup/etcd/member-config.ts'
import { rootOptions } from '../../../src/setup/logins/root-login.ts'
import { ETCD_START_MS, findEtcd, prepareStore } from '../../../src/setup/members/prepare.ts'
import { provideJoinToken, provisionStore, readJoinAddress, requireGate } from '../../../src/setup/members/provision.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { CONFIG } from './etcd-network.ts'
import { COMMAND_LIMITS, freePort } from './etcd-server.ts'
import { startKeeper } from './keeper.ts'

/** The etcd of a store's directory, as its unit runs it. Call inside a test. */
export class MemberProcess {
  readonly #config: string
  readonly #namespace: string | undefined
  #etcd: string
  #child: ChildProcess | null = null
  #ended: Promise<unknown> = Promise.resolve()
  log = ''
  starts = 0

  constructor(directory: string, namespace?: string, etcd = findEtcd()) {
    this.#config = storePaths(directory).config
    this.#namespace = namespace
    this.#etcd = etcd
    onTestFinished(() => this.stop('SIGKILL'))
    this.start()
  }

  /** @param etcd another program, as after an upgrade */
  start(etcd = this.#etcd): void {
    this.#etcd = etcd
    this.starts++
    const [program, ...words] = inNamespace(this.#namespace, etcdArguments(etcd, this.#config))
    this.#child = spawn(program!, words, { stdio: ['ignore', 'ignore', 'pipe'] })
    this.#ended = once(this.#child, 'close')
    this.#child.stderr!.setEncoding('utf8').on('data', (text: string) => {
      this.log += text
    })
  }

  /** As `systemctl try-restart`. */
  async restart(): Promise<void> {
    if (this.#child!.killed) return
    await this.stop()
    this.start()
  }

  async exitCode(): Promise<number | null> {
    await this.#ended
    return this.#child!.exitCode
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    this.#child!.kill(signal)
    await this.#ended
  }
}

/** Returns a free port whose two successors are free too. */
export async function freeStorePort(): Promise<number> {
  for (;;) {
    const port = await freePort()
    if ((await freePort()) === port + 1 && (await freePort()) === port + 2) return port
  }
}

export function gateOpens(directory: string): Promise<void> {
  return retrying({ clock: systemClock() }, ETCD_START_MS, () => requireGate(directory))
}

export function provisionWhenUp(directory: string, restartEtcd: () => Promise<void>, config: string): Promise<string> {
  const member = { ...systemTools(), directory, restartEtcd, signal: new AbortController().signal }
  return retrying(member, ETCD_START_MS, () => provisionStore(member, config))
}

/** Starts the member in `directory` with its keeper, and does what `init` does in a running store. Call inside a test. */
export async function runOwnStore(directory: string, etcd = findEtcd(), wanted = CONFIG) {
  const member = new MemberProcess(directory, undefined, etcd)
  const restartEtcd = () => member.restart()
  const provision = async (config = wanted) => {
    const networkConfig = await provisionWhenUp(directory, restartEtcd, config)
    const token = (await provideJoinToken(directory))?.text ?? ''
    return { networkConfig, address: readJoinAddress(directory), token }
  }
  const provided = await provision()
  const keep = () => startKeeper(directory, restartEtcd, () => rootOptions(directory))
  const keeper = keep()
  await gateOpens(directory)
  return { directory, member, provision, keep, keeper, ca: storePaths(directory).ca, ...provided }
}

/** Does what `init` does for the store. Call inside a test. */
export async function createOwnStore(address = '127.0.0.1', etcd = findEtcd(), isInviteOnly = false) {
  const directory = `${temporaryDirectory()}/store`
  const plan = {
    directory,
    etcd,
    addresses: [address],
    port: await freeStorePort(),
    isInviteOnly,
    clock: systemClock(),
  }
  await prepareStore(plan)
  return { plan, ...(await runOwnStore(directory, etcd)) }
}

/** Runs a line of a shell, and returns its exit code and the text of both streams. */
export function shellLine(line: string): { code: number | null; text: string } {
  const { status, stdout, stderr } = spawnSync('sh', ['-c', line], { encoding: 'utf8', timeout: 30_000 })
  return { code: status, text: stdout + stderr }
}

const LIMITS = COMMAND_LIMITS.join(' ')

/** Returns the flags with which etcdctl passes the TLS of a store, also on a busy machine. */
export function tlsFlagsOf(directory: string): string {
  const { ca, rootCertificate, rootKey } = storePaths(directory)
  return `--cacert ${ca} --cert ${rootCertificate} --key ${rootKey} ${LIMITS}`
}

/** Runs etcdctl with the login of a host or a token. The gate may ask the keeper in this process, so it does not block. */
export async function etcdctlAs(access: NodeAccess, words: string, input = '') {
  const folder = temporaryDirectory()
  for (const name of ['caPem', 'certPem', 'keyPem'] as const) writeFileSync(`${folder}/${name}`, access[name])
  const tls = `--cacert ${folder}/caPem --cert ${folder}/certPem --key ${folder}/keyPem`
  const flags = `--endpoints ${access.endpoints[0]} ${tls} --user ${access.username}:${access.password} ${LIMITS}`
  const { exitCode, stdout, stderr } = await attempt(['sh', '-c', `printf '${input}' | etcdctl ${flags} ${words}`])
  return { code: exitCode, text: stdout + stderr }
}

/** Runs etcdctl as the manual says for the first host. */
export function etcdctlAsRoot(directory: string, words: string) {
  return shellLine(`. ${storePaths(directory).etcdctlVariables} && etcdctl ${LIMITS} ${words}`)
}
