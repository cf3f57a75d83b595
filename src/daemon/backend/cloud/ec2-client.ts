// The route tables of an AWS VPC, by the EC2 Query API: a signed form is posted, and the response is XML.

import { createRequire } from 'node:module'
import aws4 from 'aws4'
import { formatPrefix, type Ipv4Prefix, parsePrefix } from '../../../../dataplane/index.ts'
import { isJsonObject, type JsonObject } from '../../../base/json-object.ts'
import { orNull } from '../../../base/or-null.ts'
import { steps } from '../../../base/remedy.ts'
import { sanitize } from '../../../base/text.ts'
import { condition } from '../../../model/status/conditions.ts'
import { type AwsKeys, chooseKeySource, type KeySource } from './aws-keys.ts'
import { ec2Endpoint, THROTTLING_CODES, TRANSIENT_CODES } from './aws-tables.ts'
import {
  type CloudClient,
  type CloudClientOptions,
  CloudError,
  type CloudRoute,
  type CloudTable,
  type CloudView,
  failedWith,
  unlessGone,
  unusableCredentials,
} from './cloud-client.ts'
import { objectsAt, textAt, valueAt } from './documents.ts'
import { Ec2Metadata } from './ec2-metadata.ts'
import { ExpiringCredentials } from './expiring-credentials.ts'
import { CloudService, endpointIn, type Listing, quoteCloud } from './service.ts'

// The package's CommonJS form is one file; its modules take Node longer to load, and more memory.
const { XMLParser } = createRequire(import.meta.url)('fast-xml-parser') as typeof import('fast-xml-parser')
const XML = new XMLParser({ parseTagValue: false, isArray: (name) => name === 'item' || name === 'Error' })

const API_VERSION = '2016-11-15'
/** The largest page of DescribeRouteTables. */
const TABLES_PER_PAGE = 100

const FORBIDDEN = ['UnauthorizedOperation', 'AccessDenied']
const OUTDATED = ['RouteAlreadyExists', 'InvalidRoute.NotFound', 'InvalidInstanceID.NotFound']
const UNAUTHENTICATED = [
  'AuthFailure',
  'ExpiredToken',
  'IncompleteSignature',
  'InvalidClientTokenId',
  'RequestExpired',
  'SignatureDoesNotMatch',
]

type Form = Readonly<Record<string, string>>

/** What the metadata service has told; it holds as long as the instance runs. */
interface Instance {
  readonly instanceId: string
  readonly region: string
  readonly api: CloudService
}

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

export class Ec2Client implements CloudClient {
  readonly #options: CloudClientOptions
  /** `null`: that of the instance's region. */
  readonly #endpoint: URL | null
  readonly #metadata: Ec2Metadata
  readonly #keySource: KeySource
  readonly #keys: ExpiringCredentials<AwsKeys>
  #instance: Instance | null = null
  /** By network interface, for the routes of the last reading. */
  #instanceIds = new Map<string, string>()

  /** @throws FlanneletteError `usage` for wrong variables */
  constructor(options: CloudClientOptions) {
    const { environment, clock } = options
    this.#options = options
    this.#endpoint = endpointIn(environment, 'AWS_ENDPOINT_URL_EC2') ?? endpointIn(environment, 'AWS_ENDPOINT_URL')
    this.#metadata = new Ec2Metadata(options)
    this.#keySource = chooseKeySource(options, this.#metadata)
    this.#keys = new ExpiringCredentials(clock, () => this.#keySource.issue())
  }

  async read(address: string): Promise<CloudView> {
    const { api } = await this.#identify()
    const own = await this.#interfaceWith(address)
    const target = idAt(own, 'networkInterfaceId')
    const inVpc = { 'Filter.1.Name': 'vpc-id', 'Filter.1.Value.1': textAt(own, 'vpcId') }
    const tables = await api.allPages(async (token, listing) => {
      const paging = { MaxResults: String(TABLES_PER_PAGE), ...(token === null ? {} : { NextToken: token }) }
      const page = await this.#call('DescribeRouteTables', { ...inVpc, ...paging }, listing)
      return [itemsOf(page, 'routeTableSet'), textAt(page, 'nextToken')]
    })
    const ownTable = tableOfVpcSubnet(tables, textAt(own, 'subnetId'))
    if (ownTable === undefined) throw api.failure('it lists no route table for the subnet of this node')
    const routes = tables.flatMap((table) => itemsOf(table, 'routeSet'))
    this.#instanceIds = new Map(routes.map((route) => [idAt(route, 'networkInterfaceId'), idAt(route, 'instanceId')]))
    return {
      target,
      ownTable: idAt(ownTable, 'routeTableId'),
      tables: tables.map(readRouteTable),
      blocker: textAt(own, 'sourceDestCheck') === 'false' ? null : condition('cloud-source-check-on', target, {}),
      reserved: null,
    }
  }

  async create(table: string, destination: Ipv4Prefix, target: string): Promise<void> {
    await this.#call('CreateRoute', { ...routeForm({ table, destination }), NetworkInterfaceId: target })
  }

  /** A role that was made for flanneld may lack ReplaceRoute. */
  async replace(route: CloudRoute, target: string): Promise<void> {
    try {
      await this.#call('ReplaceRoute', { ...routeForm(route), NetworkInterfaceId: target })
    } catch (error) {
      if (!failedWith(error, 'cloud-permission-missing')) throw error
      await this.remove(route)
      await this.create(route.table, route.destination, target)
    }
  }

  async remove(route: CloudRoute): Promise<void> {
    await unlessGone(this.#call('DeleteRoute', routeForm(route)))
  }

  async enableForwarding(target: string): Promise<void> {
    const form = { NetworkInterfaceId: target, 'SourceDestCheck.Value': 'false' }
    await this.#call('ModifyNetworkInterfaceAttribute', form)
  }

  async addressesOf(target: string): Promise<readonly string[]> {
    const instanceId = this.#instanceIds.get(target)
    if (!instanceId) return []
    // An instance of another account of a shared VPC seems to be gone too.
    const interfaces = (await unlessGone(this.#interfacesOf(instanceId))) ?? []
    return interfaces.flatMap(addressesOfInterface)
  }

  removalCommand({ table, destination }: CloudRoute): readonly string[] {
    const region = this.#instance === null ? [] : ['--region', this.#instance.region]
    const route = ['--route-table-id', table, '--destination-cidr-block', formatPrefix(destination)]
    return ['aws', 'ec2', 'delete-route', ...region, ...route]
  }

  async #identify(): Promise<Instance> {
    if (this.#instance !== null) return this.#instance
    const { instanceId, region } = await this.#metadata.identity()
    const url = this.#endpoint ?? ec2Endpoint(region)
    this.#instance = { instanceId, region, api: new CloudService('the EC2 API', 'api', url, this.#options) }
    return this.#instance
  }

  async #interfaceWith(address: string): Promise<JsonObject> {
    const { instanceId } = await this.#identify()
    const found = (await this.#interfacesOf(instanceId)).find((nic) => addressesOfInterface(nic).includes(address))
    if (found !== undefined) return found
    throw new CloudError(condition('cloud-address-unknown', address, { instance: instanceId }))
  }

  async #interfacesOf(instanceId: string): Promise<JsonObject[]> {
    return itemsOf(await this.#call('DescribeInstances', { 'InstanceId.1': instanceId }), 'reservationSet')
      .flatMap((reservation) => itemsOf(reservation, 'instancesSet'))
      .flatMap((instance) => itemsOf(instance, 'networkInterfaceSet'))
  }

  /** Resolves with the content of the response's root element. */
  async #call(action: string, form: Form, listing?: Listing): Promise<unknown> {
    const { api, region } = await this.#identify()
    const { url } = api
    const body = new URLSearchParams({ Action: action, Version: API_VERSION, ...form }).toString()
    return this.#keys.use(async (keys) => {
      const signed = aws4.sign({ host: url.host, path: url.pathname, service: 'ec2', region, body }, keys)
      const headers = Object.fromEntries(
        Object.entries(signed.headers ?? {}).map(([name, value]) => [name, `${value}`]),
      )
      const response = await api.exchange({ method: 'POST', url, headers, body }, listing)
      const document = parseXml(response.body)
      const content = valueAt(document, `${action}Response`)
      if (response.status === 200 && content !== undefined) return content
      throw this.#refusal(api, { action: `ec2:${action}`, form, keys }, response.status, document)
    })
  }

  #refusal(api: CloudService, call: { action: string; form: Form; keys: AwsKeys }, status: number, document: unknown) {
    const { action, form, keys } = call
    // EC2 has `Response` with `Errors`, the other Query APIs `ErrorResponse` without; moto mixes both.
    const root = valueAt(document, 'Response') ?? valueAt(document, 'ErrorResponse')
    const [error] = objectsAt(valueAt(root, 'Errors') ?? root, 'Error')
    const secrets = Object.values(keys)
    const code = quoteCloud(textAt(error, 'Code'), secrets)
    const { holder } = this.#keySource
    if (THROTTLING_CODES.includes(code) || status === 429) return api.throttled()
    const summary = `HTTP status ${status}, ${code || 'not an answer of EC2'}`
    if (status >= 500 || TRANSIENT_CODES.includes(code)) return api.fault(summary)
    if (code === '') return api.failure(summary)
    if (FORBIDDEN.includes(code)) return new CloudError(condition('cloud-permission-missing', action, { holder }))
    if (UNAUTHENTICATED.includes(code)) {
      // The cloud's own words are left out: they may quote the signed request.
      const cause = `EC2 answers ${code} to the keys of ${holder}`
      return unusableCredentials(cause, steps("Check this host's clock.", this.#keySource.remedy))
    }
    const cause = quoteCloud(`${code}: ${textAt(error, 'Message')}`, secrets)
    if (code === 'RouteLimitExceeded') {
      return new CloudError(condition('cloud-quota-reached', form.RouteTableId ?? action, { cause }))
    }
    return new CloudError(condition('cloud-call-refused', action, { cause }), OUTDATED.includes(code))
  }
}

/** Returns `null` for other text. */
function parseXml(text: string): JsonObject | null {
  // EC2 declares no entities, whose expansion would get around the limit of a response.
  if (text.includes('<!DOCTYPE')) return null
  const document: unknown = orNull(() => XML.parse(text))
  return isJsonObject(document) ? document : null
}

/** Its private addresses, and the public ones that AWS translates to them. */
function addressesOfInterface(element: JsonObject): string[] {
  return [element, ...itemsOf(element, 'privateIpAddressesSet')].flatMap((entry) => [
    textAt(entry, 'privateIpAddress'),
    textAt(entry, 'association', 'publicIp'),
  ])
}

function routeForm({ table, destination }: Pick<CloudRoute, 'table' | 'destination'>): Form {
  return { RouteTableId: table, DestinationCidrBlock: formatPrefix(destination) }
}

function itemsOf(element: unknown, list: string): JsonObject[] {
  return objectsAt(element, list, 'item')
}

function idAt(element: unknown, name: string): string {
  return sanitize(textAt(element, name), 200)
}

/** Returns the table that the packets of a VPC subnet follow: the one associated with it, else the main table. */
function tableOfVpcSubnet(tables: readonly JsonObject[], subnetId: string): JsonObject | undefined {
  const associated = (name: string, value: string) => {
    const isInForce = (association: JsonObject) =>
      textAt(association, name) === value &&
      !ENDED_ASSOCIATION.includes(textAt(association, 'associationState', 'state'))
    return tables.find((table) => itemsOf(table, 'associationSet').some(isInForce))
  }
  return associated('subnetId', subnetId) ?? associated('main', 'true')
}

function readRouteTable(element: JsonObject): CloudTable {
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
