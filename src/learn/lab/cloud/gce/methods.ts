// The methods of Compute Engine that concern routes, with the paths and fields of its discovery document.
import { basename } from 'node:path'
import { formatPrefix, parsePrefix } from '../../../../../dataplane/index.ts'
import { pageOfListing, reachedQuota, type ServiceCall, ServiceRefusal, type StandInLab } from '../service.ts'
import { DEFAULT_ROUTE_PRIORITY, isInsideVpc, type Vpc, type VpcRoute } from '../vpc.ts'
import type { GceOperations } from './operations.ts'
import {
  GCE_NETWORK_PATH,
  GCE_PROJECT,
  gceInstancePath,
  gceLink,
  gcePath,
  instanceResource,
  networkResource,
  routeResource,
} from './resources.ts'

interface GceCall extends ServiceCall {
  /** The path below the project: `global/routes/NAME`. */
  readonly path: string
  /** The instance whose token the call has. */
  readonly host: string
  readonly lab: StandInLab
  readonly operations: GceOperations
}

interface GceMethod {
  /** Matches the HTTP method and the path below the project. */
  readonly line: RegExp
  readonly permissions: readonly string[]
  /** Returns the resource of the response; `undefined` if there is none. @throws ServiceRefusal */
  handle(call: GceCall): object | undefined
}

const UPDATE_POLICY = 'compute.networks.updatePolicy'
const MAX_PAGE = 500
const NAME = /^[a-z](?:[-a-z0-9]{0,61}[a-z0-9])?$/

export const GCE_METHODS: readonly GceMethod[] = [
  { line: /^GET zones\/[^/]+\/instances\/[^/]+$/, permissions: ['compute.instances.get'], handle: getInstance },
  {
    line: /^GET global\/networks\/[^/]+$/,
    permissions: ['compute.networks.get'],
    handle: ({ path }) => (path === GCE_NETWORK_PATH ? networkResource() : undefined),
  },
  { line: /^GET global\/routes$/, permissions: ['compute.routes.list'], handle: listRoutes },
  { line: /^GET global\/routes\/[^/]+$/, permissions: ['compute.routes.get'], handle: getRoute },
  { line: /^POST global\/routes$/, permissions: ['compute.routes.create', UPDATE_POLICY], handle: once(insertRoute) },
  { line: /^DELETE global\/routes\/[^/]+$/, permissions: ['compute.routes.delete'], handle: once(deleteRoute) },
  {
    line: /^GET global\/operations\/[^/]+$/,
    permissions: ['compute.globalOperations.get'],
    handle: ({ path, operations }) => operations.named(basename(path)),
  },
]

function invalid(field: string): ServiceRefusal {
  return new ServiceRefusal(400, 'invalid', `Invalid value for field '${field}'`)
}

function routeNamed(vpc: Vpc, name: string | undefined): VpcRoute | undefined {
  return vpc.routes.find((route) => route.name === name)
}

function getInstance({ path, lab }: GceCall): object | undefined {
  const instance = lab.vpc().instances.find((candidate) => gceInstancePath(candidate) === path)
  return instance && instanceResource(instance)
}

function getRoute({ path, lab }: GceCall): object | undefined {
  const vpc = lab.vpc()
  const route = routeNamed(vpc, basename(path))
  return route && routeResource(vpc, route)
}

function listRoutes({ url: { searchParams }, lab }: GceCall): object {
  if (searchParams.has('filter')) throw new ServiceRefusal(400, 'invalid', 'The lab has no filters')
  const most = Number(searchParams.get('maxResults') ?? MAX_PAGE)
  if (!(most >= 0 && most <= MAX_PAGE)) throw invalid('maxResults')
  const vpc = lab.vpc()
  const token = searchParams.get('pageToken') || null
  const { items, nextToken } = pageOfListing(vpc.routes, ({ name }) => name!, token, most || MAX_PAGE)
  return {
    kind: 'compute#routeList',
    selfLink: gceLink('global/routes'),
    // The API leaves an empty list out.
    items: items.length === 0 ? undefined : items.map((route) => routeResource(vpc, route)),
    nextPageToken: nextToken,
  }
}

/** A write that repeats the `requestId` of an earlier one gets the operation of that one. */
function once(write: GceMethod['handle']): GceMethod['handle'] {
  return (call) => call.operations.repeated(call.url.searchParams.get('requestId')) ?? write(call)
}

function operate({ url, host, lab, operations }: GceCall, type: string, route: VpcRoute, edit: (vpc: Vpc) => Vpc) {
  const text = `routes.${type} ${route.name} ${route.destination} ${route.target}`
  const work = lab.change(edit).then(
    () => lab.log('call-done', `${host}: ${text}`),
    (error: Error) => {
      lab.log('call-refused', `${text}: ${error instanceof ServiceRefusal ? error.code : error.message}`)
      throw error
    },
  )
  return operations.start(type, `global/routes/${route.name}`, url.searchParams.get('requestId'), work)
}

function insertRoute(call: GceCall): object {
  const route = routeOfBody(call.lab.vpc(), call.body)
  const exists = `The resource 'projects/${GCE_PROJECT}/global/routes/${route.name}' already exists`
  if (routeNamed(call.lab.vpc(), route.name)) throw new ServiceRefusal(409, 'alreadyExists', exists)
  return operate(call, 'insert', route, (vpc) => {
    if (routeNamed(vpc, route.name)) throw new ServiceRefusal(409, 'RESOURCE_ALREADY_EXISTS', exists)
    const quota = reachedQuota(call.lab, vpc, route.table)
    if (quota === null) return { ...vpc, routes: [...vpc.routes, route] }
    throw new ServiceRefusal(403, 'QUOTA_EXCEEDED', `Quota 'ROUTES' exceeded. Limit: ${quota}.0 globally.`)
  })
}

function deleteRoute(call: GceCall): object | undefined {
  const route = routeNamed(call.lab.vpc(), basename(call.path))
  if (route === undefined) return undefined
  return operate(call, 'delete', route, (vpc) => {
    if (routeNamed(vpc, route.name)) return { ...vpc, routes: vpc.routes.filter(({ name }) => name !== route.name) }
    throw new ServiceRefusal(404, 'RESOURCE_NOT_FOUND', `The resource '${call.path}' was not found`)
  })
}

/** Of the kinds of next hop, the lab has instances only. @throws ServiceRefusal */
function routeOfBody(vpc: Vpc, body: string): VpcRoute {
  const { name, network, destRange, nextHopInstance, priority = DEFAULT_ROUTE_PRIORITY, description } = fieldsOf(body)
  if (typeof name !== 'string' || !NAME.test(name)) throw invalid('resource.name')
  if (gcePath(String(network)) !== GCE_NETWORK_PATH) throw invalid('resource.network')
  const prefix = parsePrefix(String(destRange))
  if (prefix === null || formatPrefix(prefix) !== destRange || isInsideVpc(prefix)) throw invalid('resource.destRange')
  const instance = vpc.instances.find((candidate) => gceInstancePath(candidate) === gcePath(String(nextHopInstance)))
  if (instance === undefined) throw invalid('resource.nextHopInstance')
  if (typeof priority !== 'number' || !Number.isInteger(priority) || priority < 0 || priority > 65_535) {
    throw invalid('resource.priority')
  }
  const route = { table: vpc.linkTables[0]!, destination: formatPrefix(prefix), target: instance.host, name, priority }
  return typeof description === 'string' ? { ...route, description } : route
}

function fieldsOf(body: string): Readonly<Record<string, unknown>> {
  try {
    return { ...JSON.parse(body) }
  } catch {
    throw new ServiceRefusal(400, 'parseError', 'Invalid JSON payload received.')
  }
}
