// The command that installs packages with the package manager of this host. Callers give Debian's names.
import { orNull } from '../base/or-null.ts'
import { readRegularFile } from '../base/own-file.ts'
import { type Remedy, sh, step, steps } from '../base/remedy.ts'

interface PackageManager {
  readonly install: readonly string[]
  /** The packages of a node whose names differ from Debian's. */
  readonly names: Readonly<Record<string, string>>
}

const APT: PackageManager = { install: ['apt-get', 'install'], names: {} }

const COMMON_NAMES = {
  conntrack: 'conntrack-tools',
  'docker.io': 'docker',
  'etcd-server': 'etcd',
}

const APK: PackageManager = {
  install: ['apk', 'add'],
  names: { ...COMMON_NAMES, 'etcd-client': 'etcd-ctl', 'containernetworking-plugins': 'cni-plugins' },
}

const DNF: PackageManager = {
  install: ['dnf', 'install'],
  names: { ...COMMON_NAMES, 'etcd-client': 'etcd', iproute2: 'iproute iproute-tc', 'iputils-ping': 'iputils' },
}

/** By a word of `ID` or `ID_LIKE` in os-release(5). */
const MANAGERS: ReadonlyMap<string, PackageManager> = new Map([
  ['debian', APT],
  ['ubuntu', APT],
  ['alpine', APK],
  ['fedora', DNF],
  ['rhel', DNF],
])

/** Returns the step `text` with the install command. On a distribution that is not known, it names Debian's packages. */
export function installStep(
  text: string,
  debianPackages: readonly string[],
  osRelease: string = readOsRelease(),
): Remedy {
  const words = installWords(debianPackages, osRelease)
  if (words !== null) return step(text, sh`${words}`)
  return steps(text, `Use the package manager of this host (on Debian: ${debianPackages.join(', ')}).`)
}

function installWords(debianPackages: readonly string[], osRelease: string): string[] | null {
  const ids = [...osRelease.matchAll(/^ID(?:_LIKE)?=["']?([^"'\n]*)/gm)].flatMap(([, words = '']) => words.split(' '))
  const [manager] = ids.flatMap((id) => MANAGERS.get(id) ?? [])
  if (manager === undefined) return null
  const packages = debianPackages.flatMap((name) => (manager.names[name] ?? name).split(' '))
  // Debian's wireguard-tools recommends a kernel, which apt would install on a board or in a container that has another one.
  const options = manager === APT && packages.includes('wireguard-tools') ? ['--no-install-recommends'] : []
  return [...manager.install, ...options, ...new Set(packages)]
}

function readOsRelease(): string {
  const read = (path: string) => orNull(() => readRegularFile(path))
  return read('/etc/os-release') ?? read('/usr/lib/os-release') ?? ''
}
