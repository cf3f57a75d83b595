// The names of the running containers of this host. A file carries them over a restart of the service, until the engine responds.
import { existsSync, readFileSync } from 'node:fs'
import { formatAddress, parseIpAddress } from '../../dataplane/index.ts'
import { holdsAlready, writeFileAtomically } from '../base/atomic-file.ts'
import { orNull } from '../base/or-null.ts'
import { NAMES_RUN_DIRECTORY } from './name-files.ts'
import { groupBy, type ServedName } from './name-plan.ts'
import { sharedLabelOf } from './stable-range.ts'

/** Each line is `ADDRESS NAME # PID`. */
const HOSTS_FILE = `${NAMES_RUN_DIRECTORY}/hosts`

export class LocalNames {
  #served: readonly ServedName[] = []
  #byName = new Map<string, ServedName[]>()

  constructor() {
    const text = orNull(() => readFileSync(HOSTS_FILE, 'utf8')) ?? ''
    const lines = [...text.matchAll(/^(\S+) (\S+) # (\d+)$/gm)]
    this.serve(lines.map(([, address, name, pid]) => ({ address: address!, name: name!, pid: Number(pid) })))
  }

  get served(): readonly ServedName[] {
    return this.#served
  }

  /**
   * Leaves out the names whose process has ended, before the engine can give their address to another container.
   * Returns whether the names may have changed.
   */
  serve(names: readonly ServedName[] = this.#served): boolean {
    const pids = new Set(names.map(({ pid }) => pid))
    const ended = new Set([...pids].filter((pid) => !existsSync(`/proc/${pid}`)))
    if (names === this.#served && ended.size === 0) return false
    this.#served = names.filter(({ pid }) => !ended.has(pid))
    this.#byName = groupBy(this.#served, ({ name }) => name)
    const text = this.#served.map(({ address, name, pid }) => `${address} ${name} # ${pid}\n`).join('')
    // Without the file, the next start only waits for the engine.
    if (!holdsAlready(HOSTS_FILE, text))
      orNull(() => writeFileAtomically(HOSTS_FILE, text, { mode: 0o644, durable: false }))
    return true
  }

  addressesOf(name: string): string[] {
    return this.#byName.get(name)?.map(({ address }) => address) ?? []
  }

  hasNamesBelow(name: string): boolean {
    return this.#served.some((served) => served.name.endsWith(`.${name}`))
  }

  /** Returns the name for a reverse lookup such as `130.1.244.10.in-addr.arpa`. A shared name would not lead back to the address. */
  nameAt(reverseName: string): string | null {
    const wanted = addressIn(reverseName)
    const isMatch = ({ name, address }: ServedName) => address === wanted && sharedLabelOf(name) === null
    return this.#served.find(isMatch)?.name ?? null
  }
}

/** RFC 1035 §3.5, RFC 3596 §2.5. */
export function addressIn(reverseName: string): string | null {
  const [, digits, zone] = /^(.+)\.(in-addr|ip6)\.arpa$/.exec(reverseName) ?? []
  const parts = digits?.split('.').reverse() ?? []
  const address = parseIpAddress(zone === 'ip6' ? parts.join('').replace(/.{4}(?!$)/g, '$&:') : parts.join('.'))
  return address === null ? null : formatAddress(address)
}
