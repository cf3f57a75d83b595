// Conditions of what the daemon reads and keeps on its host.

import { withRemedy } from '../../../base/errors.ts'
import { type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import type { HostFailure } from '../../../host/command.ts'
import { featureRemedy, type KernelFeatureName, lackInWords } from '../../../host/kernel-features.ts'
import { daemonStep } from '../launch.ts'
import { type Failed, kind } from './kind.ts'

/** `pid` is that of the daemon. */
export type HostUnreadable = HostFailure & { readonly what: 'device' | 'routes' | 'tables'; readonly pid: number }

const NO_IP: HostFailure = { failure: 'program-missing', program: 'ip', cause: 'the program `ip` is missing' }

const NO_IPTABLES = {
  cause: 'the program `iptables` is missing',
  remedy: step('Install iptables.', sh`apt-get install iptables`),
}

/** Events of `host-unreadable`, by the part of the host that cannot be read. */
const UNREADABLE = {
  device: ['device-unseen', 'device-readable'],
  routes: ['routes-unreadable', 'routes-readable'],
  tables: ['kernel-tables-unreadable', 'kernel-tables-readable'],
} as const

function unreadableRemedy({ failure, program, pid }: HostUnreadable): Remedy {
  if (failure === 'program-missing') {
    return steps(
      `Install the program \`${program}\`. On Debian, it is in the package iproute2.`,
      step(
        "If it is already installed, add its directory to the daemon's PATH. Show the current PATH.",
        sh`tr '\\0' '\\n' < ${`/proc/${pid}/environ`} | grep ^PATH=`,
      ),
    )
  }
  if (failure === 'files-exhausted') {
    return steps(
      step('The daemon is out of file descriptors. Check its limit.', sh`grep files ${`/proc/${pid}/limits`}`),
      'Raise the limit, for example with LimitNOFILE= in the systemd unit.',
    )
  }
  if (failure === 'not-permitted') {
    return steps(
      step('Check that the daemon may run the program `ip`.', sh`ls -l "$(command -v ip)"`),
      'Then check whether the systemd unit, AppArmor or SELinux blocks it.',
    )
  }
  return steps(
    step("Run `ip` in the daemon's network namespace to see the error.", sh`nsenter -t ${pid} -n ip -json route show`),
    'Fix that error. The daemon then tries again by itself.',
  )
}

export const HOST_CONDITIONS = {
  'host-unreadable': kind<HostUnreadable>({
    severity: 'degraded',
    about: 'host',
    summary: 'it cannot read its host',
    example: ["the kernel's routes", { what: 'routes', pid: 4242, ...NO_IP }],
    message: ({ cause }) =>
      `the daemon cannot read its device and routes, so it cannot repair changes by other processes: ${cause}`,
    remedy: unreadableRemedy,
    log: ({ what, cause }, subject) => ({
      begins: [UNREADABLE[what][0], `cannot read ${subject}: ${cause}`],
      ends: [UNREADABLE[what][1], `${subject} can be read again`],
    }),
  }),
  'masquerade-missing': kind<Failed>({
    severity: 'degraded',
    about: 'host',
    example: ['iptables', NO_IPTABLES],
    message: ({ cause }) => `pods are not masqueraded: ${cause}`,
    remedy: ({ remedy }) => remedy,
    log: ({ remedy }, program, message) => ({
      level: 'error',
      begins: ['firewall-failed', withRemedy(message, remedy)],
      ends: ['firewall-recovered', `pods are masqueraded by ${program} again`],
    }),
  }),
  'forward-rules-missing': kind<Failed>({
    severity: 'notice',
    about: 'host',
    example: ['iptables', NO_IPTABLES],
    message: ({ cause }) => `cannot write forward rules: ${cause}`,
    remedy: ({ remedy }) => remedy,
    log: ({ remedy }, program, message) => ({
      begins: ['firewall-failed', withRemedy(message, remedy)],
      ends: ['firewall-recovered', `the forward rules of ${program} are in place again`],
    }),
  }),
  'access-rules-missing': kind<Failed>({
    severity: 'notice',
    about: 'host',
    example: ['ipv4', NO_IPTABLES],
    message: ({ cause }, family) => `any host with a route to this node reaches its pods over ${family}: ${cause}`,
    remedy: ({ remedy }) => remedy,
    log: ({ remedy }, family, message) => ({
      begins: ['access-rules-failed', withRemedy(message, remedy)],
      ends: ['access-rules-recovered', `the access rules for ${family} are in place again`],
    }),
  }),
  'forward-policy-drop': kind<Failed>({
    severity: 'degraded',
    about: 'host',
    isOfHostSetup: true,
    foundBy: 'forward-policy',
    example: [
      'FORWARD',
      {
        cause: 'TCP to 10.244.2.2 is dropped by the policy of FORWARD',
        remedy: step('Accept pod traffic.', sh`iptables -A FORWARD -i cni0 -o flannel.1 -j ACCEPT`),
      },
    ],
    message: ({ cause }) =>
      `iptables drops pod traffic, and the daemon writes only nftables rules (EnableNFTables): ${cause}`,
    remedy: ({ remedy }) => remedy,
    log: ({ remedy }, _chain, message) => ({
      begins: ['forward-policy-drop', withRemedy(message, remedy)],
      ends: ['forward-policy-passed', 'the FORWARD policy no longer drops packets of pods'],
    }),
  }),
  'kernel-feature-missing': kind<{ readonly feature: KernelFeatureName; readonly programs: readonly string[] }>({
    severity: 'notice',
    about: 'host',
    example: ['nftables', { feature: 'nftables', programs: ['iptables-legacy'] }],
    message: ({ feature, programs }) => `${lackInWords(feature)}; the rules are written with ${programs.join(' and ')}`,
    remedy: ({ feature }, _name, launch) =>
      steps(featureRemedy(feature), daemonStep('Then restart the daemon.', 'restart', launch)),
    log: ({ feature }, _name, message) => ({
      begins: ['kernel-feature-missing', withRemedy(message, featureRemedy(feature))],
      ends: null,
    }),
  }),
  'blackhole-route-missing': kind<Failed>({
    severity: 'degraded',
    about: 'host',
    example: [
      '10.244.1.0/24',
      { cause: 'Operation not permitted', remedy: 'Run flannelette as root, or with CAP_NET_ADMIN.' },
    ],
    message: ({ cause }, subnets) =>
      `cannot add the blackhole route that drops packets to unused addresses of ${subnets}: ${cause}`,
    remedy: ({ remedy }) => remedy,
    log: ({ remedy }, subnets, message) => ({
      level: 'error',
      begins: ['blackhole-route-failed', withRemedy(message, remedy)],
      ends: ['blackhole-route-recovered', `the blackhole route of ${subnets} is in place again`],
    }),
  }),
  'policy-rule-conflict': kind<Failed>({
    severity: 'degraded',
    about: 'host',
    foundBy: 'route-lookup',
    example: [
      'IPv4 rule 5270',
      {
        cause: 'TCP to 10.244.2.2 goes to wg0 by rule "5270: from all lookup 52", not to flannel.1',
        remedy: step(
          'Delete the rule, or add an exception before it.',
          sh`ip rule add to 10.244.0.0/16 lookup main priority 5269`,
        ),
      },
    ],
    message: ({ cause }) => `a policy rule diverts overlay traffic: ${cause}`,
    remedy: ({ remedy }) => remedy,
    log: ({ remedy }, rule, message) => ({
      begins: ['policy-rule-conflict', withRemedy(message, remedy)],
      ends: ['policy-rule-conflict-gone', `${rule} no longer diverts overlay traffic`],
    }),
  }),
}
