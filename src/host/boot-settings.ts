// The kernel settings that files set at boot (sysctl.d(5)), and at `sysctl --system`.
import { readFileSync, realpathSync } from 'node:fs'
import { join, relative } from 'node:path'
import { orNull } from '../base/or-null.ts'
import { namesIn } from './reservations.ts'

interface FileSetting {
  readonly file: string
  readonly value: string
}

export interface BootSetting {
  /** From the last file in the folders that sets it. */
  readonly atBoot?: FileSetting
  /** From /etc/sysctl.conf, which sysctl(8) reads after the folders. systemd reads it only through a link in one of them. */
  readonly atReload?: FileSetting
}

/** A file hides those of the same name in later folders. */
const FOLDERS = ['/etc/sysctl.d', '/run/sysctl.d', '/usr/local/lib/sysctl.d', '/usr/lib/sysctl.d', '/lib/sysctl.d']
const ASSIGNMENT = /^[ \t]*-?([\w./-]+)[ \t]*=[ \t]*(\S+)/gm

/** Returns the settings by `settingPath`. It leaves out patterns, which never override the name of a setting. */
export function readBootSettings(root = '/', { without = '' } = {}): Map<string, BootSetting> {
  const byName = new Map<string, string>()
  for (const folder of FOLDERS.toReversed()) {
    for (const name of orNull(() => namesIn(join(root, folder))) ?? []) byName.set(name, join(folder, name))
  }
  const names = [...byName.keys()].filter((name) => name.endsWith('.conf') && byName.get(name) !== without).sort()
  const settings = new Map<string, BootSetting>()
  for (const name of names) {
    for (const [path, atBoot] of readAssignments(root, byName.get(name)!)) settings.set(path, { atBoot })
  }
  for (const [path, atReload] of readAssignments(root, '/etc/sysctl.conf')) {
    settings.set(path, { ...settings.get(path), atReload })
  }
  return settings
}

/** A link is named by its target, as Debian 12's 99-sysctl.conf is. */
export function readAssignments(root: string, link: string): [path: string, setting: FileSetting][] {
  const target = orNull(() => realpathSync(join(root, link)))
  if (target === null) return []
  const text = orNull(() => readFileSync(target, 'utf8')) ?? ''
  const file = join('/', relative(root, target))
  return [...text.matchAll(ASSIGNMENT)].map(([, name = '', value = '']) => [settingPath(name), { file, value }])
}

/** Returns the path below /proc/sys for a name of sysctl(8), whose first separator decides what dots and slashes mean. */
export function settingPath(name: string): string {
  const path = /^\w+\//.test(name) ? name : name.replace(/[./]/g, (mark) => (mark === '.' ? '/' : '.'))
  // The kernel has two names for this switch.
  return path === 'net/ipv4/conf/all/forwarding' ? 'net/ipv4/ip_forward' : path
}
