// The store of `flannelette init` in a temporary directory, with its etcd as a child of the test.
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { onTestFinished } from 'vitest'
import { inNamespace } from '../../../src/host/command.ts'
import { storePaths } from '../../../src/setup/etcd/layout.ts'
import { etcdArguments } from '../../../src/setup/etcd/member-config.ts'
import { findEtcd, prepareStore } from '../../../src/setup/members/prepare.ts'
import { provisionStore } from '../../../src/setup/members/provision.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { CONFIG } from './etcd-network.ts'
import { COMMAND_LIMITS, freePort } from './etcd-server.ts'

/** The etcd of a store's directory, as its unit runs it. Call inside a test. */
export class MemberProcess {
  readonly #config: string
  readonly #namespace: string | undefined
  #etcd: string
  #child: ChildProcess | null = null
  #ended: Promise<unknown> = Promise.resolve()
  log = ''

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
    const [program, ...words] = inNamespace(this.#namespace, etcdArguments(etcd, this.#config))
    this.#child = spawn(program!, words, { stdio: ['ignore', 'ignore', 'pipe'] })
    this.#ended = once(this.#child, 'close')
    this.#child.stderr!.setEncoding('utf8').on('data', (text: string) => {
      this.log += text
    })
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

/** Returns a free port whose successor is free too. */
export async function freePortPair(): Promise<number> {
  for (;;) {
    const port = await freePort()
    if ((await freePort()) === port + 1) return port
  }
}

/** Does what `init` does for the store. Call inside a test. */
export async function createOwnStore(address = '127.0.0.1', etcd = findEtcd()) {
  const directory = `${temporaryDirectory()}/store`
  const plan = { directory, etcd, addresses: [address], port: await freePortPair() }
  await prepareStore(plan)
  const member = new MemberProcess(directory, undefined, etcd)
  const provision = (networkConfig = CONFIG) => provisionStore({ directory, networkConfig })
  return { directory, plan, member, provision, ca: storePaths(directory).ca, ...(await provision()) }
}

/** Runs a line of a shell, and returns its exit code and the text of both streams. */
export function shellLine(line: string): { code: number | null; text: string } {
  const { status, stdout, stderr } = spawnSync('sh', ['-c', line], { encoding: 'utf8', timeout: 30_000 })
  return { code: status, text: stdout + stderr }
}

const LIMITS = COMMAND_LIMITS.join(' ')

/** Returns the flags with which etcdctl passes the TLS of a store, also on a busy machine. */
export function tlsFlagsOf(directory: string): string {
  const { ca, clientCertificate, clientKey } = storePaths(directory)
  return `--cacert ${ca} --cert ${clientCertificate} --key ${clientKey} ${LIMITS}`
}

/** Runs etcdctl as the manual says for the first host. */
export function etcdctlAsRoot(directory: string, words: string) {
  return shellLine(`. ${storePaths(directory).etcdctlVariables} && etcdctl ${LIMITS} ${words}`)
}
