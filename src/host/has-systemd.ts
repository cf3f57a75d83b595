// Tells whether systemd manages this host.
import { existsSync } from 'node:fs'

/** The test of sd_booted(3). */
export function hasSystemd(): boolean {
  return existsSync('/run/systemd/system')
}
