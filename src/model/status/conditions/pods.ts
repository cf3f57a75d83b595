// Conditions of the path between the overlay and the pods of this host. The operator and the CNI plugin own that path.
import { withRemedy } from '../../../base/errors.ts'
import { type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { type Caused, type Failed, kind } from './kind.ts'

const bridgeLines = ({ remedy }: Failed, bridge: string, message: string) =>
  ({
    begins: ['pod-bridge-wrong', withRemedy(message, remedy)],
    ends: ['pod-bridge-right', `the bridge ${bridge} has no fault any more`],
  }) as const

/** IPv6 forwarding makes the kernel ignore router advertisements; doctor knows which interfaces depend on them. */
function forwardingRemedy({ family }: { readonly family: string }, setting: string): Remedy {
  if (family === 'IPv6')
    return step(
      'Ask doctor how to turn forwarding on without losing the routes from router advertisements.',
      sh`flannelette doctor`,
    )
  return steps(
    step('Turn forwarding on.', sh`sysctl -w ${`${setting}=1`}`),
    'Make sure that no other file sets it to 0.',
  )
}

export const POD_CONDITIONS = {
  'forwarding-off': kind<Caused & { readonly family: string }>({
    severity: 'degraded',
    about: 'host',
    isDerived: true,
    isOfHostSetup: true,
    foundBy: 'ip-forward',
    example: [
      'net.ipv4.ip_forward',
      { family: 'IPv4', cause: 'net.ipv4.ip_forward is 0: packets of pods are not forwarded' },
    ],
    message: ({ cause }) => cause,
    remedy: forwardingRemedy,
    log: (data, setting, message) => ({
      begins: ['forwarding-off', withRemedy(message, forwardingRemedy(data, setting))],
      ends: ['forwarding-on', `${setting} no longer stops packets of pods`],
    }),
  }),
  'pod-bridge-stale': kind<Failed>({
    severity: 'degraded',
    about: 'host',
    isOfHostSetup: true,
    foundBy: 'bridge-address',
    example: [
      'cni0',
      {
        cause:
          'cni0 has 10.244.8.1/24, but the subnet of this node is 10.244.1.0/24: other nodes do not reach its pods, and new pods cannot be created',
        remedy: step(
          'Drain the node, then delete the bridge. The CNI plugin or container engine creates it again.',
          sh`ip link delete cni0`,
        ),
      },
    ],
    message: ({ cause }) => cause,
    remedy: ({ remedy }) => remedy,
    log: bridgeLines,
  }),
  'pod-bridge-unusable': kind<Failed>({
    severity: 'degraded',
    about: 'host',
    isOfHostSetup: true,
    foundBy: 'bridge-address',
    example: [
      'cni0',
      {
        cause: 'cni0, the bridge of the pods, is down: its pods are cut off',
        remedy: step('Bring cni0 up.', sh`ip link set cni0 up`),
      },
    ],
    message: ({ cause }) => cause,
    remedy: ({ remedy }) => remedy,
    log: bridgeLines,
  }),
  'check-failed': kind({
    severity: 'degraded',
    about: 'host',
    example: ['the bridge of the pods', { cause: '`ip -json -details address show` failed: exit code 139' }],
    message: ({ cause }, what) => `cannot check ${what}: ${cause}`,
    remedy: () => step('The daemon tries again by itself. If this continues, check the host.', sh`flannelette doctor`),
    log: (_data, what, message) => ({
      begins: ['check-failed', message],
      ends: ['check-recovered', `${what} can be checked again`],
    }),
  }),
}
