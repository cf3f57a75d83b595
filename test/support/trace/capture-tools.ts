// tcpdump and Wireshark's programs as references for filters and capture files. Call these inside a test.
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'vitest'
import type { CapturedPacket } from '../../../src/tools/capture/capture-format.ts'
import { dissectFrame } from '../../../src/tools/capture/dissect/dissect.ts'
import { isIpHeader } from '../../../src/tools/capture/dissect/frame.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { unmetRequirement } from '../runner/requirements.mjs'
import { readCapture, readPackets } from './single-packets.ts'

export function needCaptureTools(context: TestContext): void {
  const reason = unmetRequirement(['tcpdump', 'tshark'])
  if (reason !== null) context.skip(reason)
}

export function captureFile(bytes: Uint8Array = new Uint8Array(0)): string {
  const path = join(temporaryDirectory(), 'capture')
  writeFileSync(path, bytes)
  return path
}

/** Returns the lines that a program prints. @throws Error if it fails */
export function toolLines([program, ...words]: readonly string[], env: NodeJS.ProcessEnv = {}): string[] {
  const options = { env: { ...process.env, ...env }, encoding: 'utf8', stdio: 'pipe', maxBuffer: 2 ** 28 } as const
  return execFileSync(program!, words, options).split('\n').slice(0, -1)
}

/** Returns the values of the fields for each packet; several values of one field are separated by `|`. */
export function tsharkFields(
  words: readonly string[],
  fields: readonly string[],
  env: NodeJS.ProcessEnv = {},
): string[][] {
  const argv = ['tshark', ...words, '-T', 'fields', '-E', 'aggregator=|', ...fields.flatMap((field) => ['-e', field])]
  return toolLines(argv, env).map((line) => line.split('\t'))
}

/** Returns the columns of a profile by their titles. The tshark of Debian 13 does not offer these as fields. */
export function tsharkColumns(file: string, profile: string): Record<string, string[]> {
  const summary = toolLines(['tshark', '-r', file, '-T', 'psml'], { WIRESHARK_CONFIG_DIR: profile }).join('')
  const cellsOf = (row: string) => [...row.matchAll(/<section>(.*?)<\/section>/g)].map((match) => match[1]!)
  const [titles = [], ...packets] = summary.split('<packet>').map(cellsOf)
  return Object.fromEntries(titles.map((title, column) => [title, packets.map((cells) => cells[column]!)]))
}

/** Adds the packets to `packets`, where they remain after an error. */
export async function readAll(chunks: Iterable<Uint8Array>, packets: CapturedPacket[] = []): Promise<CapturedPacket[]> {
  for await (const packet of readCapture(chunks, 'the file')) packets.push(packet)
  return packets
}

/** Returns each packet of a capture from the IP header on that `explain` finds; `null` where it finds none. */
export async function ipPacketsIn(capture: Uint8Array): Promise<(Uint8Array | null)[]> {
  const packets: (Uint8Array | null)[] = []
  for await (const { frame } of readPackets([capture], 'the capture')) {
    const ip = dissectFrame(frame).find(isIpHeader)
    packets.push(ip === undefined ? null : frame.bytes.subarray(ip.at))
  }
  return packets
}
