// Conditions of the store and the leases.

import { withRemedy } from '../../../base/errors.ts'
import { FIRST_HOST, type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { daemonStep } from '../launch.ts'
import { REMOVE_NODE, STORE_REMEDIES } from '../setup-remedies.ts'
import { type ConditionLines, deleteLease, type Failed, kind, type NoData } from './kind.ts'

const NO_ETCD = {
  cause: 'etcd cannot be reached (http://192.0.2.10:2379: connection refused)',
  remedy: 'Check that etcd is running at that address, and that --etcd-endpoints is correct.',
}

const otherConfig = ({ remedy }: { remedy: Remedy }, _: string, message: string): ConditionLines => ({
  begins: ['config-changed', withRemedy(message, remedy)],
  ends: ['config-back', 'the network config in the store is the one of this node'],
})

const SET_NEW_KEY = step('Set a new pre-shared key.', sh`wg genpsk | flannelette network set Backend.PSK=-`, FIRST_HOST)

const AFTER_GOING_BACK = steps(
  step('Check the list of nodes.', sh`flannelette nodes`, FIRST_HOST),
  step('Check the network config.', sh`flannelette network show`, FIRST_HOST),
  'If a change that you made with `remove-node`, `token --replace` or `token --disable` is lost, make it again.',
  step('Then clear this notice.', sh`systemctl reload flannelette`),
)

export const STORE_CONDITIONS = {
  'store-waiting': kind<Failed>({
    severity: 'not-ready',
    about: 'store',
    example: ['etcd', NO_ETCD],
    message: ({ cause }) => `waiting for the store: ${cause}`,
    remedy: ({ remedy }) => remedy,
  }),
  'store-unreachable': kind<Failed>({
    severity: 'degraded',
    about: 'store',
    summary: 'the store is unreachable',
    example: ['etcd', NO_ETCD],
    message: ({ cause }) => `the store is unreachable, forwarding continues with the last known peers: ${cause}`,
    remedy: ({ remedy }) =>
      steps(remedy ?? 'Start the store, or restore the connection to it.', 'The daemon reconnects by itself.'),
  }),
  'store-refused': kind<Failed>({
    severity: 'degraded',
    about: 'store',
    deniesStore: true,
    summary: 'the store refuses access',
    example: [
      'etcd',
      { cause: 'etcd refuses access (authentication failed)', remedy: 'Check --etcd-username and --etcd-password.' },
    ],
    message: ({ cause }) => `${cause}, forwarding continues with the last known peers`,
    remedy: ({ remedy }) => remedy,
  }),
  'node-removed': kind<NoData>({
    severity: 'not-ready',
    about: 'lease',
    deniesStore: true,
    example: ['db1', {}],
    message: (_, name) =>
      `this host (${name}) was removed from the network, or the store was restored from a backup without its login`,
    remedy: () => STORE_REMEDIES.joined.login,
  }),
  'config-changed': kind<{ readonly changes: string; readonly remedy: Remedy }>({
    severity: 'notice',
    about: 'store',
    example: [
      'network config',
      { changes: 'Backend.VNI: 1 → 2', remedy: 'Restart the daemon on every node to apply the new config.' },
    ],
    message: ({ changes }) => `the network config in the store has changed (${changes})`,
    remedy: ({ remedy }) => remedy,
    log: otherConfig,
  }),
  'config-refused': kind<{ readonly cause: string; readonly remedy: Remedy }>({
    severity: 'degraded',
    about: 'store',
    summary: 'this node refuses the network config',
    example: [
      'network config',
      {
        cause: 'this node has encrypted its traffic, and the backend vxlan of the network config does not encrypt',
        remedy:
          'To keep encryption, set Backend.Type to wireguard. To give it up, set EndEncryption to 1 in the network config.',
      },
    ],
    message: ({ cause }) => `the node keeps its previous network config: ${cause}`,
    remedy: ({ remedy }) => remedy,
    log: ({ remedy }, _, message) => ({
      begins: ['config-refused', withRemedy(message, remedy)],
      ends: ['config-refused-ended', 'this node no longer refuses the network config in the store'],
    }),
  }),
  'config-restored': kind<NoData>({
    severity: 'degraded',
    about: 'store',
    isDerived: true,
    summary: 'a restore has weakened the network config',
    example: ['network config', {}],
    message: () =>
      'the store was restored to a network config without the PSK of this node, and this node keeps its own config',
    remedy: () => SET_NEW_KEY,
    log: (_data, _, message) => ({
      begins: ['config-restored', withRemedy(message, SET_NEW_KEY)],
      ends: ['config-restored-ended', 'this node no longer refuses a restored network config'],
    }),
  }),
  'store-went-back': kind<NoData>({
    severity: 'notice',
    about: 'store',
    example: ['etcd', {}],
    message: () =>
      'the store has gone back to an earlier state, as from an older disk image: removed hosts and replaced tokens may be valid again',
    remedy: () => AFTER_GOING_BACK,
    log: (_data, _store, message) => ({
      begins: ['store-went-back', withRemedy(message, AFTER_GOING_BACK)],
      ends: null,
    }),
  }),
  'config-deleted': kind({
    severity: 'notice',
    about: 'store',
    example: [
      'network config',
      {
        remedy:
          'Write the config to the store again. The field "Config" in /var/lib/flannelette/lease.json has a copy.',
      },
    ],
    message: () => 'the network config is gone from the store, so no daemon can start',
    remedy: ({ remedy }) => remedy,
    log: otherConfig,
  }),
  'lease-missing': kind<NoData>({
    severity: 'not-ready',
    about: 'lease',
    example: ['lease', {}],
    message: () => 'this node has no lease yet',
  }),
  'lease-unconfirmed': kind<NoData>({
    severity: 'degraded',
    about: 'lease',
    isDerived: true,
    example: ['10.244.1.0/24', {}],
    message: () => 'the lease is not confirmed by the store',
    remedy: () =>
      steps(
        step(
          'Check that this node can reach the store (etcd or the Kubernetes API) and write to it.',
          sh`flannelette doctor`,
        ),
        'The daemon tries again every 30 s.',
      ),
    log: (_, subnet) => ({
      begins: ['lease-unconfirmed', `the lease ${subnet} is not confirmed by the store, forwarding continues`],
      ends: ['lease-confirmed', `the store confirmed the lease ${subnet}`],
    }),
  }),
  'lease-unpublished': kind<Failed>({
    severity: 'not-ready',
    about: 'lease',
    foundBy: 'lease',
    example: [
      '10.244.1.0/24',
      {
        cause: 'the Node node1 does not exist',
        remedy: step('Check that NODE_NAME is the name of a Node.', sh`kubectl get nodes`),
      },
    ],
    message: ({ cause }, subnet) => `peers cannot find the lease ${subnet} in the store: ${cause}`,
    remedy: ({ remedy }) => remedy,
  }),
  'lease-expired': kind<NoData>({
    severity: 'not-ready',
    about: 'lease',
    foundBy: 'lease',
    example: ['10.244.1.0/24', {}],
    message: (_, subnet) => `the lease ${subnet} has expired`,
    remedy: (_data, _subnet, launch) =>
      steps(
        step('Find out why this node cannot reach the store (etcd or the Kubernetes API).', sh`flannelette doctor`),
        daemonStep('When the store is reachable again, restart the daemon.', 'restart', launch),
      ),
  }),
  'lease-lost': kind<NoData>({
    severity: 'not-ready',
    about: 'lease',
    failsLiveness: true,
    example: ['10.244.1.0/24', {}],
    message: (_, subnet) => `the lease ${subnet} belongs to another node`,
    remedy: (_data, _subnet, launch) =>
      steps(
        daemonStep('Restart the daemon to get a new subnet.', 'restart', launch),
        'Then recreate the pods or containers on this node, because their addresses are in the lost subnet.',
      ),
  }),
  'own-lease-conflict': kind({
    severity: 'degraded',
    about: 'lease',
    example: ['10.244.1.0/24', { rival: '192.0.2.3' }],
    message: ({ rival }, subnet) => `the node ${rival} claims addresses of ${subnet}, the subnet of this node`,
    remedy: deleteLease,
    setupRemedy: () => REMOVE_NODE,
  }),
  'leases-conflict': kind({
    severity: 'notice',
    about: 'leases',
    example: [
      'leases',
      { count: 1, example: '10.244.2.0/24 of 192.0.2.2 and 10.244.2.0/24 of 192.0.2.3 are the same subnet' },
    ],
    message: ({ count, example }) =>
      count === 1 ? `leases conflict: ${example}` : `${count} pairs of leases conflict, such as ${example}`,
    remedy: deleteLease,
    setupRemedy: () => REMOVE_NODE,
  }),
  'leases-unreadable': kind({
    severity: 'notice',
    about: 'leases',
    example: ['/net/subnets/x', { count: 1, cause: 'its name is not a lease key' }],
    message: ({ count, cause }, key) =>
      count === 1
        ? `the lease ${key} in the store cannot be read: ${cause}`
        : `${count} leases in the store cannot be read, such as ${key}: ${cause}`,
    remedy: () => step('Get the commands that inspect and repair the lease.', sh`flannelette doctor`),
  }),
}
