// Gives the gate an empty root directory and a user who owns nothing, as OpenSSH does with its process before a login.
// The keeper's unit adds a filter of system calls, and forbids new privileges.
import { mkdtempSync, readFileSync, rmdirSync } from 'node:fs'
import { getSystemErrorName } from 'node:util'
import { loadLibc } from '../base/libc.ts'

/** Debian reserves this ID, and systemd gives it to no one. Unlike `nobody`, no other process has it. */
const GATE_ID = 65533

/** Call it after all code is loaded. @throws Error without the capabilities for that */
export function confine(): void {
  if (process.geteuid!() !== 0) return
  // In such a user namespace, root is an ordinary user of the host, and the only user.
  const isOnlyUser = /^\s*0\s+\d+\s+1\s*$/.test(readFileSync('/proc/self/uid_map', 'utf8'))
  const { chroot } = loadLibc()
  // Nothing can be created in a directory that is deleted.
  const root = mkdtempSync('/run/flannelette-gate-')
  process.chdir(root)
  rmdirSync(root)
  const errno = chroot('.')
  if (errno !== 0) throw new Error(`chroot has failed with ${getSystemErrorName(-errno)}`)
  if (isOnlyUser) return
  process.setgroups!([])
  process.setgid!(GATE_ID)
  process.setuid!(GATE_ID)
}
