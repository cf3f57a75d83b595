// Names the setting of the system that forbids a lab without root, and how an administrator changes it.

import { FlanneletteError, usageError } from '../../base/errors.ts'
import { MAX_SOCKET_PATH_BYTES } from '../../base/local-socket.ts'
import { prefixed, type Remedy, sh, step, steps } from '../../base/remedy.ts'
import { pluralize } from '../../base/text.ts'
import { systemFileText } from '../../base/text-input.ts'
import { firstLine } from '../../host/command.ts'
import { userDirectory } from '../../host/user-namespace.ts'
import { LAB_BACKEND_ROWS } from './backends.ts'
import { hostFiles } from './lab-state.ts'
import type { LabOptions, LabPlan } from './plan.ts'

/** A lab needs a few namespaces of each of these kinds for each host; namespaces(7), "The /proc/sys/user directory". */
const LIMITS = ['user.max_user_namespaces', 'user.max_net_namespaces', 'user.max_mnt_namespaces']
const AMPLE_LIMIT = 10_000

/** Returns the text of a file below /proc; empty if there is no such file. */
type ReadProc = (path: string) => string

/** Returns the error for a program that could not create a namespace, or mount in it. `stderr` is in the C locale. */
export function namespaceRefusal(stderr: string, read: ReadProc = systemFileText): FlanneletteError {
  const setting = (name: string) => read(`/proc/sys/${name.replaceAll('.', '/')}`).trim()
  const forbiddenBy = (name: string, wanted: number) =>
    userRefusal(`${name} is ${setting(name)}`, step('Change the setting.', sh`sysctl -w ${`${name}=${wanted}`}`))
  const said = firstLine(stderr) || 'unshare exited without a message'
  if (said.includes('No space left on device')) {
    const zero = LIMITS.find((name) => setting(name) === '0')
    if (zero !== undefined) return forbiddenBy(zero, AMPLE_LIMIT)
    const limits = LIMITS.map((name) => `${name} is ${setting(name)}`).join(', ')
    return userRefusal(
      `a limit of namespaces is reached, here or outside of this container (${limits})`,
      'Raise that limit.',
    )
  }
  if (/not permitted|permission denied/i.test(said)) {
    // Patches of Debian and of Ubuntu; other kernels lack these settings.
    if (setting('kernel.unprivileged_userns_clone') === '0') return forbiddenBy('kernel.unprivileged_userns_clone', 1)
    const isFiltered = /^Seccomp:\s+2$/m.test(read('/proc/self/status'))
    // AppArmor allows the namespace and denies its capabilities, so a refusal of unshare(2) itself is rather the filter's.
    const isAppArmor = setting('kernel.apparmor_restrict_unprivileged_userns') === '1'
    if (isFiltered && (!isAppArmor || said.includes('unshare failed'))) {
      const cause = `a seccomp filter is active, as in a container or a service with RestrictNamespaces= (${said})`
      return userRefusal(cause, 'Start the container with --privileged.')
    }
    if (isAppArmor) return forbiddenBy('kernel.apparmor_restrict_unprivileged_userns', 0)
  }
  if (read('/proc/self/uid_map') === '') {
    return userRefusal('this kernel has no user namespaces', 'Boot a kernel with CONFIG_USER_NS.')
  }
  return userRefusal(
    said,
    'Allow user namespaces. A chroot or a security module, such as SELinux or AppArmor, may forbid them.',
  )
}

/** @throws FlanneletteError `usage` if TMPDIR makes the path of a socket of the lab's daemons too long */
export function requireShortPaths({ name, hosts }: LabPlan, backend: LabOptions['backend']): void {
  const socket = `${hostFiles(name, hosts.at(-1)!.name).directory}/${LAB_BACKEND_ROWS[backend].longestSocket}`
  const excess = Buffer.byteLength(socket) - MAX_SOCKET_PATH_BYTES
  if (excess <= 0) return
  const remedy = 'Set TMPDIR to a shorter path, and use the same value for every lab command.'
  throw usageError(`the path of the socket ${socket} is ${pluralize(excess, 'byte')} too long`, remedy)
}

/** Throws an error of nft again, with its cause if the kernel has refused a rule because of the user namespace. */
export function explainRefusedRule(error: FlanneletteError): never {
  if (error.code !== 'not-permitted' || userDirectory() === null) throw error
  throw new FlanneletteError(
    'not-permitted',
    'this kernel allows no rule that rewrites packets in a lab without root',
    {
      remedy: 'Start the lab as root.',
      cause: error,
    },
  )
}

export function userRefusal(cause: string, change: Remedy): FlanneletteError {
  return new FlanneletteError('not-permitted', `this system forbids a lab without root: ${cause}`, {
    remedy: steps('Run the command as root.', prefixed('Or, as the administrator, ', change)),
  })
}
