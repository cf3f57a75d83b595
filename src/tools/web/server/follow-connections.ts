// Runs `trace --connections` for the page of a node. It is a child process, so its work and memory never hold up a daemon.

import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { FlanneletteError } from '../../../base/errors.ts'
import { parseJsonObject } from '../../../base/json-object.ts'
import { withOwnProgram } from '../../../base/own-program.ts'
import { withRemedies } from '../../../base/remedy-json.ts'
import type { NodeOverview } from '../source.ts'

/** The child reads it from its standard input, because flags may hold the password of the store. */
export type PageNode = { readonly stateDir: string } | { readonly flanneldFlags: readonly GivenFlag[] }
type GivenFlag = readonly [name: string, values: readonly string[]]

/** Yields an overview each second until the signal. @throws FlanneletteError `host-command` */
export async function* followConnections(node: PageNode, signal: AbortSignal): AsyncGenerator<NodeOverview> {
  const [program, ...words] = withOwnProgram(['flannelette', 'trace', '--connections', '--for-page'])
  const child = spawn(program!, words, {
    signal,
    env: { ...process.env, COLUMNS: '' },
  })
  // A child that cannot read this has exited, which is reported below.
  child.stdin.on('error', () => {}).end(JSON.stringify(node))
  let complaint = 'the trace has exited'
  child.on('error', ({ message }) => {
    complaint = message
  })
  const closed = new Promise((resolve) => child.on('close', resolve))
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    complaint = text.trim()
  })
  for await (const line of createInterface(child.stdout)) {
    const overview: Partial<NodeOverview> | null = withRemedies(parseJsonObject(line))
    if (overview?.rows !== undefined) yield overview as NodeOverview
  }
  await closed
  if (!signal.aborted) throw new FlanneletteError('host-command', `connections are not captured: ${complaint}`)
}
