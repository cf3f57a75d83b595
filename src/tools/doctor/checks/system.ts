// Checks of kernel, Node, programs and permissions.

import { isKernelAtLeast } from '../../../../dataplane/internal.ts'
import { prefixed, steps } from '../../../base/remedy.ts'
import { DEFAULT_ENVIRONMENT_FILE } from '../../../config/flag-table.ts'
import { featureRemedy, KERNEL_FEATURES, type KernelFeatureName, lackInWords } from '../../../host/kernel-features.ts'
import { installStep } from '../../../host/packages.ts'
import { cpuLimitRemedy, describeCpuLimit } from '../../../model/status/conditions/cpu.ts'
import { changeFlagSteps, daemonStep } from '../../../model/status/launch.ts'
import { backendOf } from '../../../model/status/status-backend.ts'
import {
  conditionWarning,
  DOCTOR_AS_ROOT,
  error,
  type Finding,
  note,
  ok,
  unreadable,
  warning,
} from '../../node/finding.ts'
import {
  type Check,
  conditionsWith,
  type Facts,
  hasEngine,
  hasTunnel,
  hasUdpEngine,
  knownBackend,
  type ModuleSupport,
  type Reading,
} from '../facts.ts'
import type { KernelProbe } from '../kernel-probe.ts'
import { lostBatches } from './batches.ts'

const TUN_IN_CONTAINER = 'If this is a container, start it with --device /dev/net/tun.'
export const TUN_REMEDY = steps(featureRemedy('tun'), TUN_IN_CONTAINER)

export const SYSTEM_CHECKS: readonly Check[] = [
  // First, because no other remedy helps a host without TUN.
  { id: 'tun-device', preflight: true, appliesTo: hasEngine, evaluate: tunDevice },
  { id: 'node-version', preflight: true, evaluate: nodeVersion },
  { id: 'koffi', preflight: true, evaluate: koffi },
  { id: 'programs', preflight: true, evaluate: programs },
  { id: 'kernel-features', preflight: true, evaluate: kernelFeatures },
  { id: 'vxlan-module', preflight: true, appliesTo: hasUdpEngine, evaluate: vxlanModule },
  { id: 'dataplane', evaluate: dataplane },
  { id: 'capability', preflight: true, evaluate: netAdmin },
  { id: 'file-limit', preflight: true, evaluate: fileLimit },
  { id: 'cpu-limit', appliesTo: hasTunnel, evaluate: cpuLimit },
  { id: 'udp-segments', preflight: true, appliesTo: hasUdpEngine, evaluate: udpSegments },
  { id: 'udp-merging', preflight: true, appliesTo: hasEngine, evaluate: udpMerging },
  { id: 'features', evaluate: features },
]

function nodeVersion({ nodeVersion: version }: Facts): Finding[] {
  if (isKernelAtLeast(version, [20, 19, 0])) return [ok(`Node ${version}`)]
  return [error(`Node.js ${version} is older than 20.19`, 'Install Node.js 20.19 or newer.')]
}

function koffi({ koffiProblem }: Facts): Finding[] {
  if (koffiProblem === '') return [ok('the koffi library loads')]
  if (koffiProblem === null) return [unreadable('the koffi library did not load in time: the host may be too busy')]
  const remedy =
    "Install the flannelette package or tarball that matches this host's processor and C library (glibc or musl). If you use npm, install again with --include=optional."
  return [error(`the koffi library, which makes the system calls, does not load: ${koffiProblem}`, remedy)]
}

function programs({ installed, programFaults, root }: Facts): Finding[] {
  if (!root) return [unreadable('programs of the daemon: this user cannot try them', DOCTOR_AS_ROOT)]
  if (!installed.ip)
    return [error('the program ip is missing: a daemon cannot start', installStep('Install iproute2.', ['iproute2']))]
  const ipFault = programFaults.find(({ program }) => program === 'ip')
  if (ipFault !== undefined) return [error(ipFault.message, ipFault.remedy)]
  return [...firewallPrograms(installed), ...programFaults.map(({ message, remedy }) => note(message, remedy))]
}

function firewallPrograms(installed: Facts['installed']): Finding[] {
  if (installed.iptables) return [ok('ip and iptables are installed')]
  if (installed.nft) return [note('iptables is missing: the daemon writes its firewall rules with nft')]
  const remedy = installStep('Install iptables.', ['iptables'])
  return [warning('iptables and nft are missing: the daemon cannot write forward and masquerade rules', remedy)]
}

export function isSupported(module: ModuleSupport | undefined): boolean {
  return module === 'present' || module === 'loadable'
}

function tunDevice(facts: Facts): Finding[] {
  const { tunProblem, root, start, view, vxlan } = facts
  if (tunProblem === null) return [ok('/dev/net/tun opens')]
  const forwarder = start?.forwarder ?? (view.alive ? view.status?.dataplane : null)
  if (forwarder === 'kernel') {
    return [note(`/dev/net/tun cannot be opened (${tunProblem}); the kernel dataplane does not need it`)]
  }
  if (tunProblem === 'EACCES' || tunProblem === 'EPERM') {
    if (!root) return [unreadable('/dev/net/tun may not be opened by this user', DOCTOR_AS_ROOT)]
    return [
      error(
        '/dev/net/tun may not be opened',
        `${TUN_IN_CONTAINER} Under systemd, allow the device with "DeviceAllow=/dev/net/tun rw" in the daemon's unit.`,
      ),
    ]
  }
  const hasVxlan = knownBackend(facts).linkKind === 'vxlan' && isSupported(vxlan)
  const useVxlan = `Or use the kernel's VXLAN with --dataplane auto. If you use init or join, add that flag to FLANNELETTE_OPTS in ${DEFAULT_ENVIRONMENT_FILE}.`
  const remedy = steps(TUN_REMEDY, hasVxlan && useVxlan)
  return [error(`/dev/net/tun cannot be opened (${tunProblem}): ${KERNEL_FEATURES.tun.lost}`, remedy)]
}

function vxlanModule({ vxlan, view, kernelRelease }: Facts): Finding[] {
  const kind = view.status?.dataplane ?? null
  if (isSupported(vxlan)) return [ok(`the kernel can make VXLAN devices (${vxlan})`)]
  const forKernel = prefixed("To use the kernel's VXLAN instead, ", featureRemedy('vxlan'))
  if (kind === 'userspace') {
    const has = vxlan === 'absent' ? 'has no' : 'may have no'
    return [note(`the kernel ${has} vxlan; the userspace dataplane does not need it`, forKernel)]
  }
  const sign = '"ip link add … type vxlan" says "operation not supported" or "unknown device type"'
  if (vxlan === 'unknown') {
    const where = `the modules of kernel ${kernelRelease} cannot be read here`
    const otherwise = `it has none if ${sign}, and the userspace dataplane does not need it`
    return [note(`it is not known whether the kernel has vxlan: ${where}; ${otherwise}`)]
  }
  const message = `kernel ${kernelRelease} has no vxlan module: ${sign}`
  const remedy = steps(
    'Run the daemon with --dataplane userspace (the default), which needs only /dev/net/tun.',
    forKernel,
  )
  return [kind === 'kernel' ? error(message, remedy) : note(message, remedy)]
}

function dataplane({ view, vxlan }: Facts): Finding[] {
  if (view.status === null) return []
  const { dataplane: kind, node, dataplaneWhy: why } = view.status
  if (why == null) return [ok(`${kind} dataplane`)]
  const { linkKind } = backendOf(view.status)
  if (kind === 'userspace' && node !== null && linkKind === 'vxlan' && isSupported(vxlan)) {
    const message = `userspace dataplane (${why}); meanwhile the kernel can make VXLAN devices`
    return [note(message, daemonStep('Restart the daemon to use the kernel dataplane.', 'restart', view.status.launch))]
  }
  return [ok(`${kind} dataplane (${why})`)]
}

/** `effect` says what the daemon cannot do without the capability. */
export function capability(name: string, reading: Reading<boolean>, effect: string, { view, root }: Facts): Finding {
  if (!reading.readable) return unreadable(`capabilities: ${reading.why}`)
  const whose = view.alive ? 'the daemon' : 'this process'
  if (reading.value) return ok(`${whose} has CAP_${name}`)
  if (!view.alive && !root) return unreadable('capabilities of a daemon: none runs, and doctor is not root')
  const remedy = `Grant the capability. In a systemd unit, set AmbientCapabilities=CAP_${name}. For a container, pass --cap-add ${name}. Then restart the daemon.`
  return error(`${whose} has no CAP_${name}: ${effect}`, remedy)
}

function netAdmin(facts: Facts): Finding[] {
  return [capability('NET_ADMIN', facts.mayConfigure, 'it cannot create devices and routes', facts)]
}

/** Sockets, queues, logs and watches of one daemon, with a margin. */
const LEAST_OPEN_FILES = 1024

function fileLimit({ openFileLimit }: Facts): Finding[] {
  if (!openFileLimit.readable) return [unreadable(`limit of open files: ${openFileLimit.why}`)]
  const { value } = openFileLimit
  if (!(value < LEAST_OPEN_FILES)) return [ok(`${value} open files allowed`)]
  return [
    warning(
      `the daemon may open only ${value} files`,
      `The daemon needs at least ${LEAST_OPEN_FILES}. Raise the limit, for example with LimitNOFILE=65536 in its systemd unit, and restart the daemon.`,
    ),
  ]
}

/** Kernel versions: segmented sends are damaged from the first on and correct again from the second. */
const DAMAGED_FROM = [7, 0, 0] as const
const CORRECT_FROM = [7, 1, 5] as const

function udpSegments(facts: Facts): Finding[] {
  const { kernelRelease, view } = facts
  const damaged = isKernelAtLeast(kernelRelease, DAMAGED_FROM) && !isKernelAtLeast(kernelRelease, CORRECT_FROM)
  const isOn = view.status?.features['udp-gso']?.on === true
  if (damaged && isOn) {
    const remedy = steps(
      'Upgrade to kernel 7.1.5 or newer. Until then, give the daemon the flag "--udp-gso auto".',
      changeFlagSteps(view.status?.launch),
    )
    return [error(`kernel ${kernelRelease} damages segmented UDP sends (UDP GSO), and the daemon uses them`, remedy)]
  }
  if (view.status?.dataplane === 'kernel') return []
  const lost = lostBatches(facts)
  if (lost.length > 0) return lost
  if (damaged) return [note(`kernel ${kernelRelease} damages segmented UDP sends; they are off by default`)]
  return [ok('segmented UDP sends are not known to be damaged')]
}

/** Earlier kernels lose merged UDP packets that reach a kernel tunnel inside a pod. */
const MERGES_FROM = [6, 8, 5] as const

function udpMerging({ kernelRelease, view }: Facts): Finding[] {
  if (view.status?.dataplane === 'kernel') return []
  const feature = view.status?.features['tun-gso-udp']
  if (isKernelAtLeast(kernelRelease, MERGES_FROM)) {
    const off = feature?.on === false ? ` (off: ${feature.why})` : ''
    return [ok(`merged UDP is safe on kernel ${kernelRelease}${off}`)]
  }
  if (feature?.on === true) {
    const message = `kernel ${kernelRelease} loses merged UDP packets (GRO) for pods that run their own tunnels, and the daemon merges UDP packets`
    const remedy = steps(
      'Upgrade to kernel 6.8.5 or newer. Until then, give the daemon the flag "--tun-offload off".',
      changeFlagSteps(view.status?.launch),
    )
    return [warning(message, remedy)]
  }
  return [note(`UDP is not merged on receive: kernel ${kernelRelease} (before 6.8.5) would lose it in pods' tunnels`)]
}

function features({ view: { status } }: Facts): Finding[] {
  if (status === null) return []
  const found = Object.entries(status.features).map(([name, { on, why }]) =>
    on ? ok(`${name} is on: ${why}`) : note(`${name} is off: ${why}`),
  )
  if (status.driver !== 'dgram') return found
  return [...found, note("outer ECN is neither sent nor seen: Node's sockets have no TOS (--driver dgram)")]
}

/** CPU limits matter only to the userspace dataplane, where every packet takes CPU time of the daemon. */
function cpuLimit({ view, cpuLimits }: Facts): Finding[] {
  const { alive, status } = view
  if (!alive || status?.dataplane !== 'userspace') return []
  const throttled = conditionsWith({ view }, 'cpu-throttled')
  if (throttled.length > 0) return throttled.map(conditionWarning)
  const remedy = 'Run doctor as root, in a place where /sys/fs/cgroup is mounted.'
  if (!cpuLimits.readable) return [unreadable(`CPU limits of the daemon: ${cpuLimits.why}`, remedy)]
  if (cpuLimits.value.length === 0) return [ok('no CPU limit is visible on the cgroups of the daemon')]
  // A start uses up a small limit too, so earlier throttling alone is not a fault.
  return cpuLimits.value.map(({ cgroup, millicores, throttledPeriods }) =>
    note(
      `the daemon has ${describeCpuLimit(cgroup, millicores)}, which delays packets under load; throttled periods so far: ${throttledPeriods}`,
      cpuLimitRemedy(cgroup, status.launch?.by),
    ),
  )
}

/** A node forwards without them, so their lack is a note that says what is lost. */
const UNNEEDED: readonly KernelFeatureName[] = ['ipv6', 'policy-routing', 'filter', 'ipv6-filter']

/** The daemon uses another program in place of one that needs them. */
const OF_PROGRAMS: readonly KernelFeatureName[] = ['nftables', 'nft-nat', 'nft-compat', 'legacy-tables']

function kernelFeatures(facts: Facts): Finding[] {
  const { kernel } = facts
  if (kernel == null) return []
  const reported = conditionsWith(facts, 'kernel-feature-missing')
    .map(({ subject }) => subject as KernelFeatureName)
    .filter((name) => Object.hasOwn(KERNEL_FEATURES, name))
  const found = [...new Set([...kernel.lacking, ...reported])].map((name) => evaluateLack(name, kernel, facts))
  if (kernel.whyUntried !== null) {
    return [...found, note(`rules and devices were not tried in a network namespace: ${kernel.whyUntried}`)]
  }
  if (found.length > 0) return found
  const programs = kernel.writers.map(({ program }) => program).join(' and ')
  return [ok(`the kernel accepts bridges and veth devices${programs === '' ? '' : `, and the rules of ${programs}`}`)]
}

function evaluateLack(name: KernelFeatureName, { writers }: KernelProbe, { start, view }: Facts): Finding {
  const message = lackInWords(name)
  const remedy = featureRemedy(name)
  if (name === 'ipv6' && start?.network?.families.includes('ipv6')) {
    const ifDisabled = "If the kernel's command line has ipv6.disable=1, remove it."
    return error(message, steps(ifDisabled, prefixed('Otherwise, ', remedy)))
  }
  if (UNNEEDED.includes(name)) return note(message, remedy)
  // A running daemon may have chosen before a module came or went; its status names its programs.
  if (!OF_PROGRAMS.includes(name) || writers.length === 0 || view.alive) return warning(message, remedy)
  const uses = writers.map(({ program, sets }) => `its ${sets.join(' and ')} rules with ${program}`)
  return warning(`${message}; the daemon will write ${uses.join(', and ')}`, remedy)
}
