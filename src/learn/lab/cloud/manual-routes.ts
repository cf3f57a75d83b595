// Changes of the cloud's route tables by the operator, as in the console of a cloud: no permission and no fault applies.

import { formatPrefix, parsePrefix } from '../../../../dataplane/index.ts'
import { usageError } from '../../../base/errors.ts'
import { sh, step } from '../../../base/remedy.ts'
import {
  DEFAULT_ROUTE_PRIORITY,
  DELETED_TARGET,
  GATEWAY_TARGET,
  isInsideVpc,
  MAX_VPC_ROUTES,
  PROVIDERS,
  VPC_RANGE,
  type Vpc,
  type VpcRoute,
  vpcTables,
} from './vpc.ts'

interface RouteSelection {
  /** `10.244.2.0/24` */
  readonly destination: string
  /** Absent for all tables. */
  readonly table?: string | undefined
}

/** Replaces the routes to a destination by one to this target. @throws FlanneletteError `usage` */
export function withManualRoute(vpc: Vpc, selection: RouteSelection, target: string): Vpc {
  const { destination, tables, others } = select(vpc, selection)
  const targets = [...vpc.instances.map(({ host }) => host), GATEWAY_TARGET, DELETED_TARGET]
  if (!targets.includes(target)) {
    throw usageError(`"${target}" is not a valid target for a route`, `Choose one of these: ${targets.join(', ')}.`)
  }
  const full = tables.find((table) => others.filter((route) => route.table === table).length >= MAX_VPC_ROUTES)
  if (full !== undefined)
    throw usageError(`the table ${full} has ${MAX_VPC_ROUTES} routes`, 'The table is full. Delete a route first.')
  // A route to an instance gets flannel's name, as if a node had written it.
  const name = `${target === GATEWAY_TARGET ? 'manual' : 'flannel'}-${destination.replace(/[./]/g, '-')}`
  const named = PROVIDERS[vpc.provider].namesRoutes ? { name, priority: DEFAULT_ROUTE_PRIORITY } : {}
  return { ...vpc, routes: [...others, ...tables.map((table) => ({ table, destination, target, ...named }))] }
}

/** @throws FlanneletteError `usage`, also if there is no such route */
export function withoutRoute(vpc: Vpc, selection: RouteSelection): Vpc {
  const { destination, others } = select(vpc, selection)
  if (others.length < vpc.routes.length) return { ...vpc, routes: others }
  throw usageError(`there is no route to ${destination}`, step('List the routes.', sh`flannelette lab status`))
}

/** `others` are the routes that the selection does not name. */
function select(vpc: Vpc, { destination: text, table }: RouteSelection) {
  const prefix = parsePrefix(text)
  if (prefix === null)
    throw usageError(`"${text}" is not an IPv4 subnet`, 'Use CIDR notation, for example 10.244.2.0/24.')
  if (isInsideVpc(prefix)) {
    throw usageError(
      `${text} lies in the cloud's own network ${VPC_RANGE}`,
      'Give a pod subnet instead, for example 10.244.2.0/24.',
    )
  }
  const all = vpcTables(vpc)
  if (table !== undefined && !all.includes(table)) {
    throw usageError(`there is no route table "${table}"`, `Choose one of these: ${all.join(', ')}.`)
  }
  const tables = table === undefined ? all : [table]
  const destination = formatPrefix(prefix)
  const isNamed = (route: VpcRoute) => route.destination === destination && tables.includes(route.table)
  return { destination, tables, others: vpc.routes.filter((route) => !isNamed(route)) }
}
