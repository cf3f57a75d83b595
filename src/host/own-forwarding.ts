// Whether a host forwards only because `init` or `join` has switched forwarding on. Such a host must forward nothing but pod
// traffic and what it forwarded before. The file that switches forwarding on at each boot records that in a comment:
//
//   # ipv4 forwarded before: eth1>wg0 wg0>eth1
//
// Forwarding that was on does not make a router: Docker switches it on too, and then sets the policy of FORWARD to DROP. But
// it sets that policy only if it finds forwarding off, so never again once the file exists.
import type { IpFamily } from '../base/ip-family.ts'
import { systemFileText } from '../base/text-input.ts'
import { readAssignments, readBootSettings } from './boot-settings.ts'
import { isInstalled } from './command.ts'

/** Of the files that set a value the last in the order of names counts, and Debian's 99-sysctl.conf may set 0. */
export const FORWARDING_FILE = '/etc/sysctl.d/99-zz-flannelette.conf'

/** Paths below /proc/sys. */
export const FORWARDING_SWITCHES = { ipv4: 'net/ipv4/ip_forward', ipv6: 'net/ipv6/conf/all/forwarding' } as const

/** ufw applies this file when it starts. */
const UFW_SETTINGS = '/etc/ufw/sysctl.conf'

export interface ForwardedPair {
  readonly inputDevice: string
  readonly outputDevice: string
}

export type ForwardedBefore = 'everything' | readonly ForwardedPair[]

export function forwardedBeforeLine(family: IpFamily, before: ForwardedBefore): string {
  const pairs = before === 'everything' ? [before] : before.map((pair) => `${pair.inputDevice}>${pair.outputDevice}`)
  return `# ${family} forwarded before: ${pairs.join(' ') || 'nothing'}`
}

/**
 * Returns what the file records; `null` if it does not switch this family on.
 * @param wasOff for a file without the comment: whether the record of the setup shows that forwarding was off
 */
export function readForwardedBefore(family: IpFamily, wasOff: () => boolean, root = '/'): ForwardedBefore | null {
  if (!readAssignments(root, FORWARDING_FILE).some(([path]) => path === FORWARDING_SWITCHES[family])) return null
  const line = new RegExp(`^# ${family} forwarded before: (.*)$`, 'm').exec(systemFileText(root + FORWARDING_FILE))?.[1]
  if (line === undefined) return wasOff() || isInstalled('dockerd') ? [] : 'everything'
  if (line.trim() === 'everything') return 'everything'
  const pairs = [...line.matchAll(/([\w.@-]+)>([\w.@-]+)/g)]
  return pairs.map(([, inputDevice = '', outputDevice = '']) => ({ inputDevice, outputDevice }))
}

/** Returns whether a file of the owner switches forwarding on too, which makes the host a router on purpose. */
export function isRouterByOwner(family: IpFamily, root = '/'): boolean {
  const path = FORWARDING_SWITCHES[family]
  const { atBoot, atReload } = readBootSettings(root, { without: FORWARDING_FILE }).get(path) ?? {}
  const ofUfw = new Map(readAssignments(root, UFW_SETTINGS)).get(path)
  return [atBoot, atReload, ofUfw].some((setting) => setting?.value === '1')
}
