// Runs the commands that the map prints beside its stops, as a user does in a shell of the lab.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect } from 'vitest'
import { shellCommand } from '../../../src/base/shell-command.ts'
import { inNamespace } from '../../../src/host/command.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { terminalAt } from '../../../src/tools/web/page/map/terminal.ts'
import type { Trip } from '../../../src/tools/web/path/trip.ts'
import type { HopHeader, PathHop } from '../../../src/tools/why/hops/hop.ts'
import { flannelette } from '../lab/daemon-under-test.ts'
import { linesOn } from '../lab/lab-under-test.ts'

/** A line of a hex dump. */
const HEX_LINE = /\n\s+0x\w{4}:(.*)/g

/** Returns the words that run a printed line with this build, and with output as prompt as on a terminal. */
export function inShell(command: string): string[] {
  const line = command.replace(/^flannelette\b/, shellCommand(...flannelette())).replace(/^tcpdump\b/, 'tcpdump -l')
  return ['sh', '-c', `exec ${line}`]
}

/** Expects that each command beside the request of a trip prints the rows or the packet of its stop. `ping` sends it. */
export async function expectTrueCommands(lab: Lab, { network, ways }: Trip, ping: () => Promise<unknown>) {
  const terminals = ways[0]!.stops.flatMap((stop) => {
    const terminal = terminalAt(network, stop)
    return terminal?.command ? { ...terminal, command: terminal.command, stop } : []
  })
  const listings = new Map<string, typeof terminals>()
  for (const terminal of terminals.filter(({ rows }) => rows.length > 0)) {
    const title = `${terminal.member}# ${terminal.command}`
    listings.set(title, [...(listings.get(title) ?? []), terminal])
  }
  for (const [title, uses] of listings) {
    const { member, command } = uses[0]!
    const lines = await linesOn(lab, member, ...inShell(command))
    const isPrinted = (row: string) => lines.some((line) => `${line} `.startsWith(`${row} `))
    const missing = uses.flatMap(({ rows }) => rows).filter((row) => !isPrinted(row))
    expect(missing, `${title}\n${lines.join('\n')}`).toEqual([])
  }

  const captures = terminals
    .filter(({ rows }) => rows.length === 0)
    .map(({ member, command, stop }) => ({ command, stop, ...startIn(lab, member, command) }))
  expect(listings.size).toBeGreaterThan(0)
  expect(captures.length).toBeGreaterThan(0)
  const silentAfterPing = async () => {
    await ping()
    return captures
      .filter(({ command, stop, output }) => !showsPacket(command, output(), stop))
      .map(({ command, stop, output }) => `${stop.host} ${stop.place}# ${command}\n${output().slice(-900)}`)
  }
  try {
    await expect.poll(silentAfterPing, { interval: 500 }).toEqual([])
  } finally {
    await Promise.all(captures.map(({ end }) => end()))
  }
}

/** Starts a command that runs until `end`, such as tcpdump. */
export function startIn(lab: Lab, member: string, command: string) {
  const [program, ...words] = inNamespace(lab.namespace(member), inShell(command))
  const child = spawn(program!, words)
  const closed = once(child, 'close')
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (bytes) => (output += bytes))
  const end = async () => {
    child.kill('SIGINT')
    await closed
  }
  return { output: () => output, end }
}

function showsPacket(command: string, output: string, { headers }: PathHop): boolean {
  if (command.startsWith('flannelette trace')) {
    const ip = headers.findLast((header) => 'ttl' in header)!
    return output.includes('echo request') && output.includes(ip.destination)
  }
  const isDumped = command.includes(' -x ')
  // Each packet begins with its time. Only the fraction tells that from an inner MAC address, which also begins a line.
  const packets = output
    .split(/^(?=\d\d:\d\d:\d\d\.\d)/m)
    .map((text) => text.replace(HEX_LINE, (_, hex) => hex.replaceAll(' ', '')))
  const parts = headers.flatMap((header) => (isDumped && header.part === 'packet' ? inHex(header) : inWords(header)))
  const pattern = new RegExp(parts.join('.*'), 's')
  return packets.some((text) => pattern.test(text))
}

/** Returns patterns for the fields of a header, in the order in which tcpdump prints them. */
function inWords(header: HopHeader): string[] {
  const ends = 'source' in header ? `${header.source}(\\.\\d+)? > ${header.destination}\\b` : ''
  if ('ttl' in header) return [`(ttl|hlim) ${header.ttl}\\b`, ends]
  if (header.layer === 'ethernet') return [ends]
  if (header.layer === 'udp') return [`\\.${header.destinationPort}:`]
  if (header.layer === 'vxlan') return [`VXLAN, .*vni ${header.vni}\\b`]
  return header.layer === 'icmp' ? ['echo request'] : []
}

function inHex(header: HopHeader): string[] {
  if (header.layer !== 'ipv4') return []
  const bytes = [header.source, header.destination].flatMap((address) => address.split('.').map(Number))
  return [Buffer.from(bytes).toString('hex')]
}
