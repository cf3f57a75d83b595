// A situation of the differential test: rows of its three tables, chosen by a test or drawn from a seed.
import { createHash } from 'node:crypto'
import { seededRandom } from '../wire/seeded-random.ts'
import { HOSTS } from './hosts.ts'
import { LINKS, type Link } from './links.ts'
import { DRAWN_TRAFFIC, TCP_TRAFFIC, type TRAFFIC } from './traffic.ts'

const HOST_ROW_CHANCE = 1 / 3
const MAX_TRAFFIC_ROWS = 3

export interface Situation {
  readonly link: keyof typeof LINKS
  readonly hosts: readonly (keyof typeof HOSTS)[]
  /** The rounds follow each other on the same hosts. The rows of one round run beside each other. */
  readonly rounds: readonly (readonly (keyof typeof TRAFFIC)[])[]
}

/** Consecutive seeds take the links in turn. */
export function drawSituation(seed: number): Situation {
  // Without the hash, the generator begins with almost the same number for all small seeds.
  const random = seededRandom(createHash('sha256').update(String(seed)).digest().readUint32BE())
  const links = namesOf(LINKS)
  const link = links.at(seed % links.length)!
  const { isSlow, hasDeadPorts }: Link = LINKS[link]
  let hosts = namesOf(HOSTS).filter(() => random() < HOST_ROW_CHANCE)
  // Two dead peers fill a small send buffer if their flows happen to share a socket.
  if (hosts.includes('user namespace')) hosts = hosts.filter((name) => name !== 'dead peers')
  // In Linux too, any other flow than TCP stays on a dead port.
  const traffic = hasDeadPorts ? namesOf(TCP_TRAFFIC) : namesOf(DRAWN_TRAFFIC)
  const drawn = Array.from({ length: MAX_TRAFFIC_ROWS }, () => traffic[Math.floor(random() * traffic.length)]!)
  const rows = [...new Set(drawn)]
  // Beside so many flows even a ping exceeds its share of the slow link, and the kernel's outcome is a matter of chance.
  const isCrowded = isSlow && (rows.includes('200 clients') || rows.includes('20 transfers'))
  return { link, hosts, rounds: isCrowded ? rows.map((row) => [row]) : [rows] }
}

function namesOf<Name extends string>(table: Record<Name, unknown>): Name[] {
  return Object.keys(table) as Name[]
}
