// Refuses a lab on a machine that cannot run one for any user, which is usually a container. Names all causes at once.

import { closeSync, constants, openSync, readFileSync, statSync } from 'node:fs'
import { FlanneletteError } from '../../base/errors.ts'
import { orNull } from '../../base/or-null.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { missingNamespaceCapabilities } from '../../host/process.ts'
import { isRoot } from '../../host/user-namespace.ts'
import { userRefusal } from './user-blockers.ts'

const TUN = '/dev/net/tun'
/** With --cap-add and --device, /proc/sys stays read-only, and AppArmor forbids the mounts of `ip netns`. */
const CONTAINER_REMEDY = 'If this is a container, start it with --privileged.'
const PLAYGROUND_REMEDY = steps(
  step(
    'Or try the playground, a simulation that needs only a browser.',
    sh`flannelette playground --write playground.html`,
  ),
  step('In a clone of the repository, build the playground instead.', sh`npm run playground:build`),
)

export interface LabMachine {
  /** The error code of opening the TUN device; `null` if it opens, or if the lab needs none. */
  readonly tunError: string | null
  /** The permission bits of that device; `null` if it is missing. */
  readonly tunMode: number | null
  /** Empty for an ordinary user, who gets all capabilities in a user namespace. */
  readonly missingCapabilities: readonly string[]
  readonly isProcSysReadOnly: boolean
}

export function readLabMachine(needsTun: boolean): LabMachine {
  const tun = orNull(() => statSync(TUN))
  // With O_TRUNC the kernel checks the mount before the user's permission. The setting keeps its value.
  const settingError = openError('/proc/sys/net/ipv4/ip_forward', constants.O_WRONLY | constants.O_TRUNC)
  return {
    tunError: needsTun ? openError(TUN, constants.O_RDWR) : null,
    tunMode: tun === null ? null : tun.mode & 0o777,
    missingCapabilities: isRoot() ? missingNamespaceCapabilities(readFileSync('/proc/self/status', 'latin1')) : [],
    isProcSysReadOnly: settingError === 'EROFS',
  }
}

function openError(path: string, flags: number): string | null {
  try {
    closeSync(openSync(path, flags))
    return null
  } catch (error) {
    return String((error as NodeJS.ErrnoException).code)
  }
}

export function machineRefusal(machine: LabMachine): FlanneletteError | null {
  const { tunError, tunMode, missingCapabilities, isProcSysReadOnly } = machine
  const tunCause = `${TUN} cannot be opened (${tunError})`
  const causes: string[] = []
  if (missingCapabilities.length > 0) causes.push(`root lacks ${missingCapabilities.join(' and ')}`)
  if (isProcSysReadOnly) causes.push('/proc/sys is read-only')
  if (causes.length > 0) return containerRefusal(tunError === null ? causes : [...causes, tunCause])

  if (tunError === null) return null
  if (tunError === 'EACCES' && tunMode !== null && (tunMode & 0o006) !== 0o006) {
    // Creating a device still needs CAP_NET_ADMIN in its network namespace (tuntap.rst).
    return userRefusal(
      `${TUN} has mode ${tunMode.toString(8).padStart(4, '0')}`,
      step('Let all users open the device.', sh`chmod 0666 ${TUN}`),
    )
  }
  const remedy = steps(
    CONTAINER_REMEDY,
    step('Otherwise load the tun module, as root.', sh`modprobe tun`),
    PLAYGROUND_REMEDY,
  )
  return new FlanneletteError('tun-unavailable', tunCause, { remedy })
}

/** Throws an error again. A seccomp filter, a security module or a covered /sys shows only when a program is refused. */
export function explainRefusedProgram(error: FlanneletteError): never {
  throw error.code === 'not-permitted' ? containerRefusal([error.message]) : error
}

function containerRefusal(causes: readonly string[]): FlanneletteError {
  return new FlanneletteError('not-permitted', `a lab cannot run here: ${causes.join(', ')}`, {
    remedy: steps(CONTAINER_REMEDY, PLAYGROUND_REMEDY),
  })
}
