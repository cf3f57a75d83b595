// Reads the elements of EC2's response to DescribeRouteTables.
import { parsePrefix } from '../../../../dataplane/index.ts'
import type { JsonObject } from '../../../base/json-object.ts'
import { sanitize } from '../../../base/text.ts'
import type { CloudRoute, CloudTable } from './cloud-client.ts'
import { objectsAt, textAt } from './documents.ts'

/** Members of a route that name its next hop, beside `networkInterfaceId`. */
const OTHER_TARGETS = [
  'gatewayId',
  'natGatewayId',
  'transitGatewayId',
  'vpcPeeringConnectionId',
  'localGatewayId',
  'carrierGatewayId',
  'coreNetworkArn',
  'odbNetworkArn',
]
/** Origins of the routes that a VPN gateway or a route server propagates. A static route is preferred to them. */
const PROPAGATED = ['EnableVgwRoutePropagation', 'Advertisement']
/** States of an association that EC2 still lists, although the subnet does not follow the table, or soon will not. */
const ENDED_ASSOCIATION = ['disassociating', 'disassociated', 'failed']

export function itemsOf(element: unknown, list: string): JsonObject[] {
  return objectsAt(element, list, 'item')
}

export function idAt(element: unknown, name: string): string {
  return sanitize(textAt(element, name), 200)
}

/** Returns the table that the packets of a VPC subnet follow: the one associated with it, else the main table. */
export function tableOfVpcSubnet(tables: readonly JsonObject[], subnetId: string): JsonObject | undefined {
  const associated = (name: string, value: string) => {
    const isInForce = (association: JsonObject) =>
      textAt(association, name) === value &&
      !ENDED_ASSOCIATION.includes(textAt(association, 'associationState', 'state'))
    return tables.find((table) => itemsOf(table, 'associationSet').some(isInForce))
  }
  return associated('subnetId', subnetId) ?? associated('main', 'true')
}

export function readRouteTable(element: JsonObject): CloudTable {
  const id = idAt(element, 'routeTableId')
  return { id, routes: itemsOf(element, 'routeSet').flatMap((route) => readRoute(id, route) ?? []) }
}

/** Returns `null` for a route to a prefix list or to IPv6. */
function readRoute(table: string, route: JsonObject): CloudRoute | null {
  const destination = parsePrefix(textAt(route, 'destinationCidrBlock'))
  if (destination === null) return null
  const instance = idAt(route, 'networkInterfaceId') || idAt(route, 'instanceId')
  const other = OTHER_TARGETS.map((name) => idAt(route, name)).find((id) => id !== '')
  const origin = textAt(route, 'origin')
  const state = textAt(route, 'state')
  return {
    table,
    destination,
    name: null,
    target: other ?? (instance || 'another kind of next hop'),
    isNodeRoute: other === undefined && instance !== '' && ['', 'CreateRoute'].includes(origin),
    applies: state !== 'filtered',
    isDead: state === 'blackhole',
    // The route of a terminated instance keeps only its interface.
    isOrphaned: state === 'blackhole' && textAt(route, 'instanceId') === '',
    yields: PROPAGATED.includes(origin),
  }
}
