// The lab's network as EC2 describes it: identifiers, and the elements of the responses (API version 2016-11-15).
import {
  DELETED_TARGET,
  GATEWAY_TARGET,
  VPC_RANGE,
  type Vpc,
  type VpcInstance,
  type VpcRoute,
  vpcInstanceOf,
} from '../vpc.ts'

export const AWS_REGION = 'lab-local-1'
const AWS_ACCOUNT = '123456789012'
export const AWS_ROLE = 'lab-node'
const AWS_VPC_ID = 'vpc-00000001'
export const AWS_GATEWAY_ID = 'igw-00000001'

/** `i-00000002` and `eni-00000002` of host2. An instance that no longer exists has the number 0. */
export function awsIdOf(kind: 'i' | 'eni' | 'r', host: string): string {
  return `${kind}-${host.replace(/\D/g, '').padStart(8, '0')}`
}

function awsSubnetOf({ link }: Pick<VpcInstance, 'link'>): string {
  return `subnet-0000000${link + 1}`
}

export function awsZoneOf({ link }: VpcInstance): string {
  return `${AWS_REGION}${'ab'[link]}`
}

export function reservationElement(instance: VpcInstance) {
  const { host, address, mayForward } = instance
  const network = {
    subnetId: awsSubnetOf(instance),
    vpcId: AWS_VPC_ID,
    privateIpAddress: address,
    sourceDestCheck: !mayForward,
  }
  const networkInterface = {
    networkInterfaceId: awsIdOf('eni', host),
    ...network,
    ownerId: AWS_ACCOUNT,
    status: 'in-use',
    attachment: { deviceIndex: 0, status: 'attached' },
    privateIpAddressesSet: [{ privateIpAddress: address, primary: true }],
  }
  const described = {
    instanceId: awsIdOf('i', host),
    instanceState: { code: 16, name: 'running' },
    placement: { availabilityZone: awsZoneOf(instance) },
    ...network,
    networkInterfaceSet: [networkInterface],
  }
  return { reservationId: awsIdOf('r', host), ownerId: AWS_ACCOUNT, instancesSet: [described] }
}

/** A subnet that uses the main table has no association. */
export function routeTableElement(vpc: Vpc, table: string) {
  const link = vpc.linkTables.indexOf(table)
  const association = {
    routeTableAssociationId: table.replace('rtb', 'rtbassoc'),
    routeTableId: table,
    subnetId: link === 0 ? undefined : awsSubnetOf({ link }),
    main: link === 0,
    associationState: { state: 'associated' },
  }
  const local = { destinationCidrBlock: VPC_RANGE, gatewayId: 'local', state: 'active', origin: 'CreateRouteTable' }
  const routes = vpc.routes.filter((route) => route.table === table).map((route) => routeElement(vpc, route))
  return {
    routeTableId: table,
    vpcId: AWS_VPC_ID,
    ownerId: AWS_ACCOUNT,
    routeSet: [local, ...routes],
    associationSet: [association],
    propagatingVgwSet: [],
    tagSet: [],
  }
}

/** The route of a terminated instance keeps its interface, and loses its instance. */
function routeElement(vpc: Vpc, { destination, target }: VpcRoute) {
  const attached = vpcInstanceOf(vpc, target) && { instanceId: awsIdOf('i', target), instanceOwnerId: AWS_ACCOUNT }
  const toInterface = { ...attached, networkInterfaceId: awsIdOf('eni', target) }
  return {
    destinationCidrBlock: destination,
    ...(target === GATEWAY_TARGET ? { gatewayId: AWS_GATEWAY_ID } : toInterface),
    state: target === DELETED_TARGET ? 'blackhole' : 'active',
    origin: 'CreateRoute',
  }
}

/** Returns the children of an element: a key is an element, and the members of a list are named `item`. */
export function xmlContent(value: unknown): string {
  if (Array.isArray(value)) return value.map((item) => xmlContent({ item })).join('')
  if (typeof value !== 'object' || value === null) {
    return String(value).replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;')
  }
  return Object.entries(value)
    .map(([name, child]) => (child === undefined ? '' : `<${name}>${xmlContent(child)}</${name}>`))
    .join('')
}
