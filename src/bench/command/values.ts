// Parsers for the values of the flags of `flannelette bench`.
import { existsSync } from 'node:fs'
import { isIPv6 } from 'node:net'
import { basename, resolve } from 'node:path'
import { InvalidArgumentError, Option } from 'commander'
import { CONTESTANTS, type Contestant } from '../contestants.ts'
import { APPLICATION_LOADS, CLIENT_LOADS, MEASURE_NAMES, type MeasureName } from '../measures.ts'
import { OTHER_OVERLAYS, type OtherOverlay } from '../peers/replace-daemons.ts'
import { SHORT_MEASURES } from '../schedule.ts'
import { type BenchServer, CONTROL_PORT } from '../two-machines/protocol.ts'

/** The command line of every version, in a clone and in a package. */
const MAIN_IN_BUILD = 'dist/src/main.js'
const MEASURE_GROUPS: Readonly<Record<string, readonly MeasureName[]>> = {
  apps: APPLICATION_LOADS,
  clients: CLIENT_LOADS,
  short: SHORT_MEASURES,
}

export function listOf<T>(parse: (word: string) => T): (text: string) => T[] {
  return (text) => [...new Set(text.split(','))].map(parse)
}

function oneOf(word: string, known: readonly string[]): string {
  if (known.includes(word)) return word
  throw new InvalidArgumentError(`Choose from ${known.join(', ')}.`)
}

export function someOf(flags: string, about: string, known: readonly string[]): Option {
  const parse = listOf((word) => oneOf(word, known))
  return new Option(flags, `${about}: ${known.join(', ')}, or all`).argParser((text) =>
    text === 'all' ? known : parse(text),
  )
}

export function parseMeasures(text: string): MeasureName[] | 'all' | 'short' {
  if (text === 'all' || text === 'short') return text
  const words = listOf((word) => oneOf(word, [...MEASURE_NAMES, ...Object.keys(MEASURE_GROUPS)]))(text)
  return [...new Set(words.flatMap((word) => MEASURE_GROUPS[word] ?? (word as MeasureName)))]
}

/** The kernel's names have at most 15 characters (`TCP_CA_NAME_MAX`). */
export function parseCongestion(text: string): string {
  if (/^\w{1,15}$/.test(text)) return text.toLowerCase()
  throw new InvalidArgumentError('It must be the name of one algorithm, such as cubic or bbr.')
}

export function parsePeer(text: string): OtherOverlay {
  const [given = '', program] = text.split('=')
  const name = oneOf(given, Object.keys(OTHER_OVERLAYS)) as OtherOverlay['name']
  return { name, program: program || OTHER_OVERLAYS[name].program }
}

type Added = Readonly<Record<string, Contestant>>

/** Parses `NAME=[CONTESTANT ]FLAGS`. */
export function parseVariant(text: string, earlier: Added = {}): Added {
  const [, name, base, flags = ''] = /^([a-z][\w-]*)=(?:([a-z][\w-]*) +)?(-.*)$/.exec(text) ?? []
  if (name === undefined) throw new InvalidArgumentError("It must be a name and flags, such as 'two=--workers 2'.")
  return withContestant(earlier, name, withFlags(base, flags))
}

/** Parses `NAME=[CONTESTANT ]PATH[ FLAGS]`. */
export function parseBuild(text: string, earlier: Added = {}): Added {
  const pattern = new RegExp(`^([a-z][\\w-]*)=(?:(${Object.keys(CONTESTANTS).join('|')}) +)?(.+?)( +--.*)?$`)
  const [, name, base, path = '', flags = ''] = pattern.exec(text) ?? []
  if (name === undefined)
    throw new InvalidArgumentError('It must be a name and a folder, such as old=../flannelette-0.2.')
  const daemonProgram = resolve(path, MAIN_IN_BUILD)
  if (!existsSync(daemonProgram)) {
    throw new InvalidArgumentError(
      `It has no ${MAIN_IN_BUILD}: name an installed package, or a clone after npm run build.`,
    )
  }
  const contestant = withFlags(base, flags)
  return withContestant(earlier, name, {
    ...contestant,
    about: `${contestant.about}, built in ${basename(resolve(path))}`,
    daemonProgram,
  })
}

function withFlags(base: string | undefined, flags: string): Contestant {
  const contestant: Contestant =
    CONTESTANTS[oneOf(base ?? 'ours', Object.keys(CONTESTANTS)) as keyof typeof CONTESTANTS]
  return { ...contestant, daemonArguments: [...(contestant.daemonArguments ?? []), ...(flags.match(/\S+/g) ?? [])] }
}

function withContestant(earlier: Added, name: string, contestant: Contestant): Added {
  if (name in { ...CONTESTANTS, ...OTHER_OVERLAYS, ...earlier }) throw new InvalidArgumentError('The name is taken.')
  return { ...earlier, [name]: contestant }
}

export function parseServer(text: string): BenchServer {
  const [, bracketed, plain, port] = /^(?:\[(.+)\]|([^:]+)):(\d+)$/.exec(text) ?? []
  const host = bracketed ?? plain
  if (host !== undefined && Number(port) >= 1 && Number(port) <= 65_535) return { host, port: Number(port) }
  throw new InvalidArgumentError('It must be a host and a port, such as 192.0.2.2:5300 or [2001:db8::2]:5300.')
}

/** The port may be left out. */
export function parseTunnelServer(text: string): BenchServer {
  return /^[\w.-]+$/.test(text) || isIPv6(text) ? { host: text, port: CONTROL_PORT } : parseServer(text)
}
