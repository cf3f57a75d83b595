// The actions of EC2 that concern routes, with the error codes of its API reference.
import { formatPrefix, parsePrefix } from '../../../../../dataplane/index.ts'
import { pageOfListing, reachedQuota, ServiceRefusal, type StandInLab } from '../service.ts'
import { GATEWAY_TARGET, isInsideVpc, type Vpc, type VpcInstance, vpcTables, withForwarding } from '../vpc.ts'
import { AWS_GATEWAY_ID, awsIdOf, reservationElement, routeTableElement } from './resources.ts'

/** Returns the elements of the response. @throws ServiceRefusal */
type Ec2Action = (form: URLSearchParams, lab: StandInLab) => object | Promise<object>

export const EC2_ACTIONS: ReadonlyMap<string, Ec2Action> = new Map<string, Ec2Action>([
  ['DescribeInstances', describeInstances],
  ['DescribeRouteTables', describeRouteTables],
  ['CreateRoute', change(createRoute)],
  ['ReplaceRoute', change(replaceRoute)],
  ['DeleteRoute', change(deleteRoute)],
  ['ModifyNetworkInterfaceAttribute', change(modifyInterface)],
])

export function unauthorizedOperation(action: string): ServiceRefusal {
  const message = `You are not authorized to perform this operation. No policy allows the ec2:${action} action.`
  return new ServiceRefusal(403, 'UnauthorizedOperation', message)
}

function badRequest(code: string, message: string): ServiceRefusal {
  return new ServiceRefusal(400, code, message)
}

function change(edit: (vpc: Vpc, form: URLSearchParams, lab: StandInLab) => Vpc): Ec2Action {
  return async (form, lab) => {
    await lab.change((vpc) => edit(vpc, form, lab))
    return { return: true }
  }
}

function required(form: URLSearchParams, name: string): string {
  const value = form.get(name)
  if (value === null) throw badRequest('MissingParameter', `The request must contain the parameter ${name}`)
  return value
}

/** The values of `NAME.1`, `NAME.2`, … */
function listed(form: URLSearchParams, name: string): string[] {
  const values: string[] = []
  while (form.has(`${name}.${values.length + 1}`)) values.push(form.get(`${name}.${values.length + 1}`)!)
  return values
}

function instanceWithId(vpc: Vpc, kind: 'i' | 'eni', id: string): VpcInstance {
  const instance = vpc.instances.find(({ host }) => awsIdOf(kind, host) === id)
  if (instance !== undefined) return instance
  const code = kind === 'i' ? 'InvalidInstanceID.NotFound' : 'InvalidNetworkInterfaceID.NotFound'
  throw badRequest(code, `The ID '${id}' does not exist`)
}

function tableWithId(vpc: Vpc, id: string): string {
  if (vpcTables(vpc).includes(id)) return id
  throw badRequest('InvalidRouteTableID.NotFound', `The routeTable ID '${id}' does not exist`)
}

type FilterValues<T> = Readonly<Record<string, (element: T) => readonly (string | boolean | undefined)[]>>

function filtered<T>(elements: readonly T[], form: URLSearchParams, filters: FilterValues<T>): readonly T[] {
  let kept = elements
  for (let number = 1; form.has(`Filter.${number}.Name`); number++) {
    const name = form.get(`Filter.${number}.Name`)!
    if (!Object.hasOwn(filters, name)) throw badRequest('InvalidParameterValue', `The lab has no filter '${name}'`)
    const wanted = listed(form, `Filter.${number}.Value`)
    kept = kept.filter((element) => filters[name]!(element).some((value) => wanted.includes(String(value))))
  }
  return kept
}

function describeInstances(form: URLSearchParams, lab: StandInLab): object {
  const vpc = lab.vpc()
  const named = listed(form, 'InstanceId').map((id) => instanceWithId(vpc, 'i', id))
  return { reservationSet: filtered(named.length > 0 ? named : vpc.instances, form, {}).map(reservationElement) }
}

const TABLE_FILTERS: FilterValues<ReturnType<typeof routeTableElement>> = {
  'vpc-id': ({ vpcId }) => [vpcId],
  'route-table-id': ({ routeTableId }) => [routeTableId],
  'association.main': ({ associationSet }) => associationSet.map(({ main }) => main),
  'association.subnet-id': ({ associationSet }) => associationSet.map(({ subnetId }) => subnetId),
  'route.destination-cidr-block': ({ routeSet }) => routeSet.map(({ destinationCidrBlock }) => destinationCidrBlock),
  'route.state': ({ routeSet }) => routeSet.map(({ state }) => state),
}

function describeRouteTables(form: URLSearchParams, lab: StandInLab): object {
  const vpc = lab.vpc()
  const named = listed(form, 'RouteTableId').map((id) => tableWithId(vpc, id))
  const elements = (named.length > 0 ? named : vpcTables(vpc)).map((table) => routeTableElement(vpc, table))
  const tables = filtered(elements, form, TABLE_FILTERS)
  if (!form.has('MaxResults')) return { routeTableSet: tables }
  if (named.length > 0) throw badRequest('InvalidParameterCombination', 'MaxResults cannot be used with IDs')
  const most = Number(form.get('MaxResults'))
  if (!(most >= 5 && most <= 100)) throw badRequest('InvalidParameterValue', 'MaxResults must be from 5 to 100')
  const { items, nextToken } = pageOfListing(tables, ({ routeTableId }) => routeTableId, form.get('NextToken'), most)
  return { routeTableSet: items, nextToken }
}

/** The table and destination of a call, and the route that they have. EC2 clears the host bits of a destination. */
function addressedRoute(vpc: Vpc, form: URLSearchParams) {
  const table = tableWithId(vpc, required(form, 'RouteTableId'))
  const text = required(form, 'DestinationCidrBlock')
  const prefix = parsePrefix(text)
  if (prefix === null || isInsideVpc(prefix)) {
    throw badRequest('InvalidParameterValue', `Value (${text}) for parameter destinationCidrBlock is invalid`)
  }
  const destination = formatPrefix(prefix)
  const present = vpc.routes.find((route) => route.table === table && route.destination === destination)
  return { table, destination, present }
}

function targetOf(vpc: Vpc, form: URLSearchParams): string {
  const [name, ...more] = ['NetworkInterfaceId', 'InstanceId', 'GatewayId'].filter((key) => form.has(key))
  if (name === undefined || more.length > 0) {
    throw badRequest('InvalidParameterCombination', 'The request must contain exactly one target')
  }
  const id = required(form, name)
  if (name !== 'GatewayId') return instanceWithId(vpc, name === 'InstanceId' ? 'i' : 'eni', id).host
  if (id === AWS_GATEWAY_ID) return GATEWAY_TARGET
  throw badRequest('InvalidGatewayID.NotFound', `The gateway ID '${id}' does not exist`)
}

function createRoute(vpc: Vpc, form: URLSearchParams, lab: StandInLab): Vpc {
  const { table, destination, present } = addressedRoute(vpc, form)
  const target = targetOf(vpc, form)
  if (present !== undefined) {
    throw badRequest('RouteAlreadyExists', `The route identified by ${destination} already exists.`)
  }
  if (reachedQuota(lab, vpc, table) !== null) {
    throw badRequest('RouteLimitExceeded', 'The maximum number of routes has been reached.')
  }
  return { ...vpc, routes: [...vpc.routes, { table, destination, target }] }
}

function replaceRoute(vpc: Vpc, form: URLSearchParams): Vpc {
  const { destination, present } = addressedRoute(vpc, form)
  const target = targetOf(vpc, form)
  if (present === undefined) {
    const message = `There is no route defined for '${destination}' in the route table. Use CreateRoute instead.`
    throw badRequest('InvalidParameterValue', message)
  }
  return { ...vpc, routes: vpc.routes.map((route) => (route === present ? { ...route, target } : route)) }
}

function deleteRoute(vpc: Vpc, form: URLSearchParams): Vpc {
  const { table, destination, present } = addressedRoute(vpc, form)
  const missing = `no route with destination-cidr-block ${destination} in route table ${table}`
  if (present === undefined) throw badRequest('InvalidRoute.NotFound', missing)
  return { ...vpc, routes: vpc.routes.filter((route) => route !== present) }
}

function modifyInterface(vpc: Vpc, form: URLSearchParams, lab: StandInLab): Vpc {
  const { host } = instanceWithId(vpc, 'eni', required(form, 'NetworkInterfaceId'))
  const value = required(form, 'SourceDestCheck.Value')
  if (value !== 'true' && value !== 'false') throw badRequest('InvalidParameterValue', `Invalid boolean '${value}'`)
  if (lab.faults().some((fault) => fault.kind === 'source-check' && fault.host === host)) {
    throw unauthorizedOperation('ModifyNetworkInterfaceAttribute')
  }
  return withForwarding(vpc, host, value === 'false')
}
