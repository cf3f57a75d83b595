// What a benchmark needs of its machine, checked before it starts.
import { FlanneletteError } from '../../base/errors.ts'
import { isInstalled, MissingProgramError } from '../../host/command.ts'
import { installStep } from '../../host/packages.ts'
import { PROGRAMS } from '../../host/programs.ts'
import { isRoot } from '../../host/user-namespace.ts'

export function requireRootForBench(): void {
  if (isRoot()) return
  const message = 'a benchmark needs root: in a user namespace the socket buffers are too small for true figures'
  throw new FlanneletteError('not-permitted', message, { remedy: 'Run the command as root.' })
}

/** The remedy installs all that are missing. */
export function requireBenchPrograms(more: readonly string[] = []): void {
  const missing = ['ip', 'ethtool', 'iperf3', ...more].filter((program) => !isInstalled(program))
  if (missing[0] === undefined) return
  const packages = missing.flatMap((program) => PROGRAMS.get(program)?.debianPackage ?? [])
  throw new MissingProgramError(
    missing[0],
    'is missing',
    packages.length > 0 ? installStep('Install the missing programs.', packages) : null,
  )
}
