// `npm run bench:part -- card [OPTION…] [LOAD…]`: how flows share a slow card, over the kernel's VXLAN and through the daemon.
//
//   LOAD                        a name from loads.ts, or its fields, such as megabits=5,uploads=8,video=1. Default: all names.
//   --build NAME=CLONE[,FLAG…]  another contestant: a built clone, and flags for its daemon
//   --only NAME,…               the contestants that run. Default: kernel, ours, two-workers, and each --build.
//   --qdisc TEXT                the queue of the card. Default: "pfifo limit 1000". Repeat the option to measure several.
//   --guest                     runs each node in a QEMU guest, whose kernel has fq_codel
//   --together                  runs the contestants at the same time, which is fair while the machine has CPU time to spare
//   --rounds N, --seconds N     Default: 5 rounds, in which 8 s count after a lead of 4 s.
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { addSbinToPath } from '../../src/host/search-path.ts'
import { ROUNDS, summary } from '../rounds.ts'
import { LOADS, type Load, loadOf } from './loads.ts'
import type { Contestant } from './node.ts'
import { Site } from './site.ts'

const MAIN = fileURLToPath(new URL('../../src/main.js', import.meta.url))

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    build: { type: 'string', multiple: true, default: [] },
    only: { type: 'string' },
    qdisc: { type: 'string', multiple: true, default: ['pfifo limit 1000'] },
    guest: { type: 'boolean' },
    together: { type: 'boolean' },
    rounds: { type: 'string', default: String(ROUNDS) },
    seconds: { type: 'string', default: '8' },
  },
})

function contestants(): Contestant[] {
  const builds = options.build.map((text) => {
    const [, name, clone, flags] = /^([\w.-]+)=([^,]+),?(.*)$/.exec(text) ?? []
    if (name === undefined) throw new Error(`--build needs NAME=CLONE, not ${text}`)
    return { name, main: join(resolve(clone!), 'dist/src/main.js'), flags: flags ? flags.split(',') : [] }
  })
  const all = [
    { name: 'kernel', main: MAIN, flags: ['--dataplane=kernel'] },
    { name: 'ours', main: MAIN, flags: [] },
    { name: 'two-workers', main: MAIN, flags: ['--workers=2'] },
    ...builds,
  ]
  return all
    .filter(({ name }) => options.only?.split(',').includes(name) ?? true)
    .map((one) => ({ ...one, isInGuest: options.guest === true }))
}

/** Returns the figures of each site. */
async function round(sites: readonly Site[], load: Load, qdisc: string): Promise<Record<string, number>[]> {
  const measure = (site: Site) => site.measure(load, qdisc, 1000 * Number(options.seconds))
  if (options.together) return Promise.all(sites.map(measure))
  const figures = []
  for (const site of sites) figures.push(await measure(site))
  return figures
}

async function report(sites: readonly Site[], name: string, qdisc: string): Promise<void> {
  const rounds: Record<string, number>[][] = []
  while (rounds.length < Number(options.rounds)) rounds.push(await round(sites, loadOf(name), qdisc))
  console.log(
    `\n| ${name}, ${qdisc} | ${sites.map((site) => site.name).join(' | ')} |\n|---|${'---|'.repeat(sites.length)}`,
  )
  for (const heading of Object.keys(rounds[0]![0]!)) {
    const cells = sites.map((_, index) => summary(rounds.map((figures) => figures[index]![heading]!)))
    console.log(`| ${heading} | ${cells.join(' | ')} |`)
  }
}

async function measureAll(): Promise<void> {
  const names = positionals.length > 0 ? positionals : Object.keys(LOADS)
  const peers = Math.max(...names.map((name) => loadOf(name).peers ?? 1))
  const sites = contestants().map((contestant) => new Site(contestant))
  try {
    for (const site of sites) await site.up(peers)
    for (const name of names) for (const qdisc of options.qdisc) await report(sites, name, qdisc)
  } finally {
    for (const site of sites) await site.down()
  }
}

addSbinToPath()
await measureAll()
