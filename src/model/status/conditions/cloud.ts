// Conditions of the backends `aws-vpc` and `gce`: of the node's route in the cloud, and of calls to the cloud's API.

import { withRemedy } from '../../../base/errors.ts'
import { shellCommand } from '../../../base/shell-command.ts'
import { withNetworkSet } from '../../../config/network-set-advice.ts'
import { type Caused, type Failed, type Kind, kind, type NoData } from './kind.ts'

const SUBNET = '10.244.1.0/24'
const TABLE = 'rtb-0a1b2c3d'

/** A row about the cloud that is logged with its remedy. `ended` is the sentence of its end. */
function logged<Data>(
  event: string,
  ended: (subject: string) => string,
  row: Omit<Kind<Data>, 'about' | 'log'>,
): Kind<Data> {
  return {
    ...row,
    about: 'cloud',
    log: (data, subject, message) => ({
      begins: [event, withRemedy(message, row.remedy?.(data, subject))],
      ends: [`${event}-ended`, ended(subject)],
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
    remedy: () => 'the daemon tries again by itself; the other conditions of this node say what stops it',
  }),
  'cloud-source-check-on': logged<NoData>(
    'cloud-source-check-on',
    (id) => `the source/destination check of ${id} is off`,
    {
      severity: 'not-ready',
      example: ['eni-0a1b2c3d', {}],
      message: (_, id) => `the source/destination check of ${id} is on: the cloud drops the packets of pods`,
      remedy: (_, id) =>
        shellCommand(
          'aws',
          'ec2',
          'modify-network-interface-attribute',
          '--network-interface-id',
          id,
          '--no-source-dest-check',
        ),
    },
  ),
  'cloud-ip-forward-off': logged<NoData>('cloud-ip-forward-off', (name) => `the instance ${name} may forward packets`, {
    severity: 'not-ready',
    example: ['node-1', {}],
    message: (_, name) => `canIpForward of the instance ${name} is false: the cloud drops the packets of pods`,
    remedy: () =>
      'set it with gcloud compute instances update-from-file, and create further instances with --can-ip-forward',
  }),
  'cloud-unreachable': logged<Failed>('cloud-unreachable', (service) => `${service} no longer fails`, {
    severity: 'degraded',
    failsAllCalls: true,
    example: [
      'the EC2 API at https://ec2.eu-west-1.amazonaws.com',
      { cause: 'no answer within 20 s', remedy: 'check the route to it, its name and the firewall' },
    ],
    message: ({ cause }, service) => `${service} fails (${cause}): routes in the cloud stay as they are`,
    remedy: ({ remedy }) => remedy,
  }),
  'cloud-credentials-unusable': logged<Failed>(
    'cloud-credentials-unusable',
    () => 'credentials are no longer refused',
    {
      severity: 'degraded',
      failsAllCalls: true,
      example: [
        'credentials',
        { cause: 'the instance has no IAM role', remedy: 'attach an instance profile to the instance' },
      ],
      message: ({ cause }) => `the daemon has no usable credentials for the cloud: ${cause}`,
      remedy: ({ remedy }) => remedy,
    },
  ),
  'cloud-permission-missing': logged<{ readonly holder: string }>(
    'cloud-permission-missing',
    (action) => `${action} is no longer refused`,
    {
      severity: 'degraded',
      example: ['ec2:CreateRoute', { holder: "the instance's role" }],
      message: (_, action) => `the cloud refuses a call: the permission ${action} is missing`,
      remedy: ({ holder }, action) => `grant ${action} to ${holder}`,
    },
  ),
  'cloud-quota-reached': logged<Caused>('cloud-quota-reached', (table) => `no quota stops the route in ${table}`, {
    severity: 'degraded',
    example: [TABLE, { cause: 'RouteLimitExceeded: The maximum number of routes has been reached' }],
    message: ({ cause }, table) => `the quota of routes is reached in ${table} (${cause})`,
    remedy: () =>
      withNetworkSet(
        'ask the cloud for a higher quota, or move the cluster to Backend.Type "vxlan", which needs no routes',
        'Backend.Type=vxlan',
      ),
  }),
  'cloud-call-refused': logged<Caused>('cloud-call-refused', (call) => `${call} is no longer refused`, {
    severity: 'degraded',
    example: ['ec2:CreateRoute', { cause: 'InvalidParameterValue: the destination lies inside the VPC' }],
    message: ({ cause }, call) => `the cloud refuses ${call} (${cause})`,
    remedy: () => 'remove the cause that the cloud names; the daemon tries again by itself',
  }),
  'cloud-address-unknown': logged<{ readonly instance: string }>(
    'cloud-address-unknown',
    (address) => `${address} is no longer unknown to the cloud`,
    {
      severity: 'degraded',
      example: ['192.0.2.1', { instance: 'i-0a1b2c3d' }],
      message: ({ instance }, address) => `no network interface of the instance ${instance} has the address ${address}`,
      remedy: () => "choose the interface of the instance's private address with --iface",
    },
  ),
  'cloud-route-foreign': logged<{ readonly subnet: string; readonly target: string }>(
    'cloud-route-foreign',
    (route) => `the route ${route} no longer conflicts`,
    {
      severity: 'degraded',
      example: [`${SUBNET} in ${TABLE}`, { subnet: SUBNET, target: 'pcx-0a1b2c3d' }],
      message: ({ subnet, target }, route) =>
        `the route ${route}, of another program, conflicts with this node's ${subnet}: it leads to ${target}`,
      remedy: () => 'delete it if nothing needs it; if another network uses these addresses, choose another Network',
    },
  ),
  'cloud-table-unknown': logged<NoData>('cloud-table-unknown', (table) => `found the route table ${table}`, {
    severity: 'degraded',
    example: [TABLE, {}],
    message: (_, table) => `the VPC of this node has no route table ${table}`,
    remedy: () =>
      withNetworkSet(
        'correct Backend.RouteTableID in the network config, and restart the daemon',
        'Backend.RouteTableID=ID',
      ),
  }),
  'cloud-throttled': logged<NoData>('cloud-throttled', (service) => `${service} no longer throttles`, {
    severity: 'notice',
    failsAllCalls: true,
    example: ['the EC2 API at https://ec2.eu-west-1.amazonaws.com', {}],
    message: (_, service) => `${service} throttles calls: the daemon tries again later`,
    remedy: () => 'if this lasts, raise --cloud-resync on all nodes',
  }),
  'cloud-variable-ignored': logged<{ readonly feature: string; readonly remedy: string }>(
    'cloud-variable-ignored',
    (name) => `${name} is no longer set`,
    {
      severity: 'notice',
      example: ['AWS_PROFILE', { feature: 'profiles', remedy: 'use the role of the instance' }],
      message: ({ feature }, name) => `the variable ${name} has no effect: ${feature} are not supported`,
      remedy: ({ remedy }, name) => `${remedy}; then unset ${name}`,
    },
  ),
  'cloud-network-reserved': logged<{ readonly range: string }>(
    'cloud-network-reserved',
    (network) => `${network} is no longer reserved`,
    {
      severity: 'notice',
      example: ['10.244.0.0/16', { range: '10.128.0.0/9' }],
      message: ({ range }, network) =>
        `the pod network ${network} overlaps ${range}, which a network in auto mode reserves for the subnets of new regions`,
      remedy: ({ range }) => `give new clusters a Network outside ${range}, or a network in custom mode`,
    },
  ),
  'cloud-peer-unrouted': kind({
    severity: 'notice',
    about: 'peer',
    example: ['10.244.2.0/24', { table: TABLE, publicIp: '192.0.2.2' }],
    message: ({ table }) => `${table} had no working route to it at the last check`,
    remedy: ({ publicIp }) => `each node writes its own route: run flannelette status on ${publicIp}`,
  }),
}
