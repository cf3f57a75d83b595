// Conditions of the backends `aws-vpc` and `gce`: of the node's route in the cloud, and of calls to the cloud's API.

import { withRemedy } from '../../../base/errors.ts'
import { placeholder, type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { withNetworkSet } from '../../../config/network-set-remedy.ts'
import { changeFlagSteps } from '../launch.ts'
import { type Caused, type Failed, type Kind, kind, type NoData } from './kind.ts'

const SUBNET = '10.244.1.0/24'
const TABLE = 'rtb-0a1b2c3d'

interface CloudRow<Data> extends Omit<Kind<Data>, 'about' | 'log'> {
  /** The sentence of its end. */
  readonly ended: (subject: string) => string
}

/** A row about the cloud that is logged under its code, with its remedy. */
function logged<Data>({ ended, ...row }: CloudRow<Data>): Kind<Data> {
  return {
    ...row,
    about: 'cloud',
    log: (data, subject, message, code) => ({
      begins: [code, withRemedy(message, row.remedy?.(data, subject))],
      ends: [`${code}-ended`, ended(subject)],
    }),
  }
}

export const CLOUD_CONDITIONS = {
  // `tables` is empty while the cloud was not read.
  'cloud-route-missing': kind<{ readonly tables: readonly string[] }>({
    severity: 'not-ready',
    about: 'cloud',
    example: [SUBNET, { tables: [TABLE] }],
    message: ({ tables }, subnet) =>
      tables.length === 0
        ? `the cloud is not known to route ${subnet} to this node`
        : `the cloud does not route ${subnet} to this node in ${tables.join(', ')}`,
    remedy: () =>
      'The daemon keeps trying to add the route. If the cloud refuses, a separate warning gives the reason and the remedy.',
  }),
  'cloud-source-check-on': logged<NoData>({
    severity: 'not-ready',
    example: ['eni-0a1b2c3d', {}],
    message: (_, id) => `the source/destination check of ${id} is on, so the cloud drops pod traffic`,
    remedy: (_, id) =>
      step(
        'Turn the check off.',
        sh`aws ec2 modify-network-interface-attribute --network-interface-id ${id} --no-source-dest-check`,
      ),
    ended: (id) => `the source/destination check of ${id} is off`,
  }),
  'cloud-ip-forward-off': logged<NoData>({
    severity: 'not-ready',
    example: ['node-1', {}],
    message: (_, name) => `canIpForward of the instance ${name} is false, so the cloud drops pod traffic`,
    remedy: (_, name) =>
      steps(
        step(
          "Export the instance's properties.",
          sh`gcloud compute instances export ${name} --destination instance.yaml`,
        ),
        step(
          'Set canIpForward to true in instance.yaml, and apply the file.',
          sh`gcloud compute instances update-from-file ${name} --source instance.yaml --most-disruptive-allowed-action REFRESH`,
        ),
        'Create new instances with --can-ip-forward.',
      ),
    ended: (name) => `the instance ${name} may forward packets`,
  }),
  'cloud-unreachable': logged<Failed>({
    severity: 'degraded',
    failsAllCalls: true,
    example: [
      'the EC2 API at https://ec2.eu-west-1.amazonaws.com',
      { cause: 'no answer within 20 s', remedy: 'Check DNS, the route to the API and the firewall.' },
    ],
    message: ({ cause }, service) => `${service} fails (${cause}): routes in the cloud stay as they are`,
    remedy: ({ remedy }) => remedy,
    ended: (service) => `${service} no longer fails`,
  }),
  'cloud-credentials-unusable': logged<Failed>({
    severity: 'degraded',
    failsAllCalls: true,
    example: [
      'credentials',
      { cause: 'the instance has no IAM role', remedy: 'Attach an instance profile to the instance.' },
    ],
    message: ({ cause }) => `the daemon has no usable credentials for the cloud: ${cause}`,
    remedy: ({ remedy }) => remedy,
    ended: () => 'credentials are no longer refused',
  }),
  'cloud-permission-missing': logged<{ readonly holder: string }>({
    severity: 'degraded',
    example: ['ec2:CreateRoute', { holder: "the instance's role" }],
    message: (_, action) => `the cloud refuses a call: the permission ${action} is missing`,
    remedy: ({ holder }, action) => `Grant ${action} to ${holder}.`,
    ended: (action) => `${action} is no longer refused`,
  }),
  'cloud-quota-reached': logged<Caused>({
    severity: 'degraded',
    example: [TABLE, { cause: 'RouteLimitExceeded: The maximum number of routes has been reached' }],
    message: ({ cause }, table) => `the quota of routes is reached in ${table} (${cause})`,
    remedy: () =>
      withNetworkSet(
        'Ask the cloud provider for a higher quota, or set Backend.Type to "vxlan", which needs no cloud routes.',
        'Backend.Type=vxlan',
      ),
    ended: (table) => `no quota stops the route in ${table}`,
  }),
  'cloud-call-refused': logged<Caused>({
    severity: 'degraded',
    example: ['ec2:CreateRoute', { cause: 'InvalidParameterValue: the destination lies inside the VPC' }],
    message: ({ cause }, call) => `the cloud refuses ${call} (${cause})`,
    remedy: () => 'Fix the error that the cloud reports. The daemon then tries again by itself.',
    ended: (call) => `${call} is no longer refused`,
  }),
  'cloud-address-unknown': logged<{ readonly instance: string }>({
    severity: 'degraded',
    example: ['192.0.2.1', { instance: 'i-0a1b2c3d' }],
    message: ({ instance }, address) => `no network interface of the instance ${instance} has the address ${address}`,
    remedy: (_data, _address, launch) =>
      steps("Set --iface to the interface that has the instance's private address.", changeFlagSteps(launch)),
    ended: (address) => `${address} is no longer unknown to the cloud`,
  }),
  'cloud-route-foreign': logged<{ readonly subnet: string; readonly target: string }>({
    severity: 'degraded',
    example: [`${SUBNET} in ${TABLE}`, { subnet: SUBNET, target: 'pcx-0a1b2c3d' }],
    message: ({ subnet, target }, route) =>
      `the cloud route ${route}, which another program created with the target ${target}, conflicts with this node's subnet ${subnet}`,
    remedy: () =>
      "If nothing needs that route, delete it in the cloud provider's console. If another network uses these addresses, set Network in the network config to a different range.",
    ended: (route) => `the route ${route} no longer conflicts`,
  }),
  'cloud-table-unknown': logged<NoData>({
    severity: 'degraded',
    example: [TABLE, {}],
    message: (_, table) => `the VPC of this node has no route table ${table}`,
    remedy: () =>
      withNetworkSet(
        'Correct Backend.RouteTableID in the network config.',
        sh`Backend.RouteTableID=${placeholder('ID')}`,
      ),
    ended: (table) => `found the route table ${table}`,
  }),
  'cloud-throttled': logged<NoData>({
    severity: 'notice',
    failsAllCalls: true,
    example: ['the EC2 API at https://ec2.eu-west-1.amazonaws.com', {}],
    message: (_, service) => `${service} throttles calls: the daemon tries again later`,
    remedy: (_data, _service, launch) =>
      steps(
        'If this continues, double --cloud-resync (the seconds between checks of the routes) on every node.',
        changeFlagSteps(launch),
      ),
    ended: (service) => `${service} no longer throttles`,
  }),
  'cloud-variable-ignored': logged<{ readonly feature: string; readonly remedy: Remedy }>({
    severity: 'notice',
    example: ['AWS_PROFILE', { feature: 'profiles', remedy: "Use the instance's role." }],
    message: ({ feature }, name) => `the variable ${name} has no effect: ${feature} are not supported`,
    remedy: ({ remedy }, name) => steps(remedy, `Then unset ${name}.`),
    ended: (name) => `${name} is no longer set`,
  }),
  'cloud-network-reserved': logged<{ readonly range: string }>({
    severity: 'notice',
    example: ['10.244.0.0/16', { range: '10.128.0.0/9' }],
    message: ({ range }, network) =>
      `the pod network ${network} overlaps ${range}, which a VPC network in auto mode reserves for the subnets of new regions`,
    remedy: ({ range }) => `For new clusters, choose a Network outside ${range}, or use a VPC network in custom mode.`,
    ended: (network) => `${network} is no longer reserved`,
  }),
  'cloud-peer-unrouted': kind({
    severity: 'notice',
    about: 'peer',
    example: ['10.244.2.0/24', { table: TABLE, publicIp: '192.0.2.2' }],
    message: ({ table }) => `the cloud route table ${table} had no working route to the peer at the last check`,
    remedy: ({ publicIp }) =>
      step('Each node writes its own cloud route, so check that node.', sh`flannelette status`, publicIp),
  }),
}
