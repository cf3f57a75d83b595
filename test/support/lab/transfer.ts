// TCP transfers from one namespace to another, compared by SHA-256.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { inNamespace } from '../../../src/host/command.ts'
import type { Endpoint } from '../../../src/learn/lab/ping.ts'
import { ROOT } from '../rules/source-tree.ts'

export const TRANSFER_PROGRAM = join(ROOT, 'test/support/lab/tcp-transfer.mjs')
const PORT = 7000

export interface TransferSize {
  readonly mebibytes: number
  /** The transfer takes so many seconds or longer. */
  readonly seconds?: number
  /** The last MiB is sent when the transfer is finished: the connection lives until then. */
  readonly held?: boolean
}

export interface Transfer {
  /** Resolves when there is a connection. */
  readonly connected: Promise<unknown>
  /** Resolves when the first MiB has arrived. */
  readonly begun: Promise<void>
  /** Returns whether it still runs. */
  isRunning(): boolean
  /**
   * Waits for the end, of a held transfer after the last MiB, and checks that what arrived is what was sent. Resolves with
   * the longest time in milliseconds in which nothing arrived.
   */
  finish(): Promise<number>
}

type Sender = Pick<Endpoint, 'namespace'>
type Receiver = Pick<Endpoint, 'namespace' | 'address'>

/** Starts a transfer; resolves when the receiver listens. Call inside a test. */
export async function startTransfer(
  from: Sender,
  to: Receiver,
  { mebibytes, seconds = 0, held = false }: TransferSize,
): Promise<Transfer> {
  const receiver = program(to.namespace, ['receive', PORT])
  const received = linesOf(receiver)
  await once(receiver.stdout!, 'data')
  const begun = new Promise<void>((resolve) => receiver.stdout!.on('data', (text) => /begun/.test(text) && resolve()))
  const sender = program(from.namespace, ['send', to.address, PORT, mebibytes, seconds])
  const connected = once(sender.stdout!, 'data')
  // Without a sender the receiver would listen until the time limit of the test.
  sender.on('exit', (exitCode) => {
    if (exitCode !== 0) receiver.kill('SIGKILL')
  })
  if (!held) sender.stdin!.end()
  let running = true
  const done = Promise.all([linesOf(sender), received]).finally(() => {
    running = false
  })
  const finish = async () => {
    sender.stdin!.end()
    const [sent, arrived] = await done
    expectDigests(sent.at(-1), arrived.at(-1), mebibytes)
    return Number(arrived.at(-2))
  }
  return { connected, begun, isRunning: () => running, finish }
}

/** Sends so many MiB and checks that they arrive unharmed. Call inside a test. */
export async function expectTransfer(from: Sender, to: Receiver, mebibytes: number): Promise<void> {
  await (await startTransfer(from, to, { mebibytes })).finish()
}

/** Digest lines `BYTES SHA256` of both sides. */
export function expectDigests(sent: string | undefined, received: string | undefined, mebibytes: number): void {
  expect(received).toBe(sent)
  expect(received).toMatch(new RegExp(`^${mebibytes * 2 ** 20} [0-9a-f]{64}$`))
}

function program(namespace: string, args: readonly (string | number)[]): ChildProcess {
  const [file, ...rest] = inNamespace(namespace, [process.execPath, TRANSFER_PROGRAM, ...args.map(String)])
  const child = spawn(file!, rest, { stdio: ['pipe', 'pipe', 'inherit'] })
  child.stdin!.on('error', () => {}) // the program may have ended before
  onTestFinished(() => void child.kill('SIGKILL'))
  return child
}

async function linesOf(child: ChildProcess): Promise<string[]> {
  let text = ''
  child.stdout!.on('data', (chunk) => {
    text += chunk
  })
  await once(child, 'close')
  return text.trimEnd().split('\n')
}
