// Switches IPv4 forwarding on, now and for every boot, and restores the settings that the switch changes.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { writeSetting } from '../host/sysctl.ts'
import { putFile } from './files.ts'
import type { HostChange, SetupRecord } from './record.ts'

/** Of the files that set a value the last in the order of names counts, and Debian's 99-sysctl.conf may set 0. */
const BOOT_FILE = '/etc/sysctl.d/99-zz-flannelette.conf'
const BOOT_TEXT = '# Written by `flannelette init` or `join`, removed by `leave`.\nnet.ipv4.ip_forward = 1\n'

const SWITCH = 'net/ipv4/ip_forward'

/** The kernel copies a change of the switch to every device, and its opposite to accept_redirects (ip-sysctl.rst). */
function settingsOfSwitch(): string[] {
  const devices = readdirSync('/proc/sys/net/ipv4/conf').filter((name) => name !== 'all')
  return [SWITCH, 'net/ipv4/conf/all/accept_redirects', ...devices.map((name) => `net/ipv4/conf/${name}/forwarding`)]
}

function readSetting(path: string): string {
  return readFileSync(`/proc/sys/${path}`, 'latin1').trim()
}

export async function enableForwarding(record: SetupRecord, changed: (what: string) => void): Promise<void> {
  if (readSetting(SWITCH) === '0') {
    const previous = Object.fromEntries(settingsOfSwitch().map((path) => [path, readSetting(path)]))
    record.add({ kind: 'setting', target: 'net.ipv4.ip_forward', previous })
    await writeSetting(SWITCH, 1)
    changed('set net.ipv4.ip_forward to 1')
  }
  // Also where it is on: the program that has set it may not do so at the next boot.
  if (putFile(record, BOOT_FILE, BOOT_TEXT)) changed(`wrote ${BOOT_FILE}`)
}

/** Returns the settings of doctor as they will be after `enableForwarding`. */
export function onceForwarding(settings: ReadonlyMap<string, string>): ReadonlyMap<string, string> {
  if (settings.get(SWITCH) !== '0') return settings
  const isSwitched = (path: string) => path === SWITCH || /^net\/ipv4\/conf\/.*\/forwarding$/.test(path)
  return new Map([...settings].map(([path, value]) => [path, isSwitched(path) ? '1' : value]))
}

/** Leaves out devices that are gone. */
export async function restoreSettings({ previous }: HostChange & { kind: 'setting' }): Promise<void> {
  for (const [path, value] of Object.entries(previous)) {
    if (existsSync(`/proc/sys/${path}`) && readSetting(path) !== value) await writeSetting(path, value)
  }
}
