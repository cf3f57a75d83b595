// A client of the page's server, without a browser.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished } from 'vitest'
import type { Remedy } from '../../../src/base/remedy.ts'
import { decodeEvents } from '../../../src/tools/web/events.ts'
import { flannelette } from '../lab/daemon-under-test.ts'

/** Collects the events of a URL until `close`, or the end of the test. */
export async function watch<T>(url: string) {
  const stop = new AbortController()
  const close = () => stop.abort()
  onTestFinished(close)
  const response = await fetch(url, { signal: stop.signal })
  expect(response.status).toBe(200)
  const values: T[] = []
  const problems: Remedy[] = []
  const collect = async () => {
    for await (const events of decodeEvents<T>(response.body!)) {
      for (const { value, problem } of events) {
        if (value !== undefined) values.push(value)
        if (problem !== undefined) problems.push(problem)
      }
    }
  }
  return { values, problems, close, ended: collect().catch(() => {}) }
}

/** Resolves with the answer to a question, or with the text of its problem. */
export async function answerOf(url: string): Promise<unknown> {
  const { values, problems, ended } = await watch(url)
  await ended
  return values[0] ?? problems[0]?.toString()
}

export function servingCommand(...words: string[]) {
  return servingProgram(flannelette(...words))
}

/** Runs a program until it prints the URL of a page. `interrupt` resolves with its exit code. */
export async function servingProgram([program, ...args]: readonly string[]) {
  const child = spawn(program!, args)
  const exited = once(child, 'close')
  const interrupt = async (): Promise<number> => {
    child.kill('SIGINT')
    return (await exited)[0]
  }
  onTestFinished(async () => void (await interrupt()))
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (bytes) => (output += bytes))
  const pattern = /http:\/\/127\.0\.0\.1:\d+\/\w{32}\//
  await expect.poll(() => output).toMatch(pattern)
  return { url: pattern.exec(output)![0], interrupt }
}
