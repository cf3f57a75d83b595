// Rows of the fault table for the lab's cloud. The stand-in reads the faults from the lab's state at each call, so most
// rows have nothing to inject.

import { usageError } from '../../../base/errors.ts'
import type { CloudType } from '../../../config/backend-rows.ts'
import { LAB_BACKEND_ROWS } from '../backends.ts'
import { EC2_ACTIONS } from '../cloud/aws/actions.ts'
import { GCE_METHODS } from '../cloud/gce/methods.ts'
import { withForwarding } from '../cloud/vpc.ts'
import { changeVpc } from '../cloud/vpc-file.ts'
import type { Fault } from '../lab-state.ts'
import type { FaultRows, FaultTarget } from './fault.ts'
import { parsePercent } from './link-faults.ts'

const PERMISSIONS: Readonly<Record<CloudType, readonly string[]>> = {
  'aws-vpc': [...EC2_ACTIONS.keys()].map((action) => `ec2:${action}`),
  gce: GCE_METHODS.flatMap(({ permissions }) => permissions),
}

const OF_CLOUD = { layer: 'cloud', check: requireCloud } as const

type CloudFaultKind = 'api-away' | 'metadata-away' | 'credentials-expired' | 'throttle' | 'denied' | 'quota'

export const CLOUD_FAULTS: FaultRows<CloudFaultKind | 'source-check'> = {
  'api-away': {
    ...ofWholeCloud('api-away'),
    about: "reset the connections to the cloud's API",
    symptom: 'Nodes are degraded. The routes stay, and packets pass.',
    examples: [['', 'imitate an outage of the API']],
    describe: () => 'cloud API away',
  },
  'metadata-away': {
    ...ofWholeCloud('metadata-away'),
    about: "reset the connections to the cloud's metadata service",
    symptom: 'A daemon is degraded once it restarts or needs new credentials. Packets pass.',
    examples: [['', 'take identity and credentials from the instances']],
    describe: () => 'metadata service away',
  },
  'credentials-expired': {
    ...ofWholeCloud('credentials-expired'),
    about: 'let the credentials of all instances expire, and issue no new ones',
    symptom: 'Nodes are degraded, and packets pass. After the fault the daemons fetch new credentials.',
    examples: [['', 'imitate a role that was removed']],
    describe: () => 'cloud credentials expired',
  },
  throttle: {
    ...OF_CLOUD,
    usage: '<percent>',
    about: "throttle a percentage of the calls to the cloud's API",
    symptom: 'Daemons repeat their calls later, so a repair takes longer.',
    examples: [
      ['30', 'imitate a busy account'],
      ['100', 'refuse every call'],
    ],
    parse: ([percent = '']) => ({ kind: 'throttle', percent: parsePercent(percent, 'calls') }),
    describe: ({ percent }) => `${percent} % of cloud calls throttled`,
  },
  denied: {
    layer: 'cloud',
    usage: '<permission...>',
    about: 'revoke cloud permissions from all instances',
    symptom: 'A daemon that needs a revoked permission names that permission in its status.',
    examples: [
      ['ec2:CreateRoute', 'forbid new routes in AWS'],
      ['compute.routes.list', 'hide the routes in GCE'],
    ],
    parse: (permissions) => ({ kind: 'denied', permissions }),
    describe: ({ permissions }) => `${permissions.join(', ')} denied`,
    check: (fault, lab) => {
      const known = PERMISSIONS[requireCloud(fault, lab)]
      const unknown = fault.permissions.find((permission) => !known.includes(permission))
      if (unknown === undefined) return
      throw usageError(
        `the cloud of this lab has no permission "${unknown}"`,
        `Choose from these: ${known.join(', ')}.`,
      )
    },
  },
  quota: {
    ...ofWholeCloud('quota'),
    about: "make the cloud's route tables refuse new routes",
    symptom: 'A node whose route is deleted cannot restore it, and is not ready.',
    examples: [['', 'imitate full tables']],
    describe: () => 'route quota reached',
  },
  'source-check': {
    ...OF_CLOUD,
    usage: '<host>',
    about: "turn a host's source/destination check on (AWS) or its canIpForward off (GCE), and keep it so",
    symptom: 'The host answers pings, its pods do not. Its daemon is not ready.',
    examples: [['host2', 'let the cloud drop the packets of its pods']],
    parse: ([host = '']) => ({ kind: 'source-check', host }),
    describe: ({ host }) => `${host}: may not forward in the cloud`,
    inject: ({ host }, lab) => changeVpc(lab, (vpc) => withForwarding(vpc, host, false)),
    heal: ({ host }, lab) => changeVpc(lab, (vpc) => withForwarding(vpc, host, true)),
  },
}

function requireCloud({ kind }: Fault, { options }: FaultTarget): CloudType {
  const { cloud } = LAB_BACKEND_ROWS[options.backend]
  if (cloud !== null) return cloud
  throw usageError(
    `the fault "${kind}" needs a cloud, and this lab has none`,
    'Start a lab with --backend aws-vpc or --backend gce.',
  )
}

function ofWholeCloud<Kind extends CloudFaultKind>(kind: Kind) {
  return { ...OF_CLOUD, usage: '', parse: () => ({ kind }) }
}
