// A VPC in memory that answers the calls of the EC2 client, and nodes that run on it in virtual time. No socket is opened.
// Instance N has the address 192.0.2.N, the interface eni-N and by default the subnet 10.244.N.0/24.
import { onTestFinished } from 'vitest'
import { parseIpv4 } from '../../../dataplane/wire/address.ts'
import { parsePrefix } from '../../../dataplane/wire/prefix.ts'
import type { LeaseStanding } from '../../../src/daemon/backend/backend.ts'
import type { CloudRequest, CloudResponse } from '../../../src/daemon/backend/cloud/cloud-client.ts'
import { CloudRoutes } from '../../../src/daemon/backend/cloud/cloud-routes.ts'
import { makeLease } from '../../../src/model/lease/flannel-json.ts'
import type { Lease } from '../../../src/model/lease/lease.ts'
import { seededRandom } from '../wire/seeded-random.ts'
import { localNodeWith, networkOf } from './local-vtep.ts'
import { prefixes } from './peer-lease.ts'
import { RecordingLog } from './recording-log.ts'
import { temporaryDirectory } from './temporary-directory.ts'
import { VirtualClock } from './virtual-clock.ts'

export const CLOUD_RESYNC_MS = 60_000

const SUBNET_RANGE = {
  network: parsePrefix('10.244.0.0/16')!,
  subnetLength: 24,
  subnetMin: parseIpv4('10.244.1.0')!,
  subnetMax: parseIpv4('10.244.252.0')!,
}

export const subnetOfHost = (host: number) => `10.244.${host}.0/24`

export function cloudLease(host: number, subnet = subnetOfHost(host)): Lease {
  const attributes = { publicIp: parseIpv4(`192.0.2.${host}`)!, publicIpv6: null, backendType: '' }
  return makeLease(prefixes(subnet), attributes, null, 1)
}

/** Next hops by destination, by table. */
type Tables = Record<string, Record<string, string>>

const tag = (name: string, content: string | boolean) => `<${name}>${content}</${name}>`
const list = (name: string, items: readonly string[]) => tag(name, items.map((item) => tag('item', item)).join(''))

export function ec2Refusal(code: string, text = 'refused', status = 400): CloudResponse {
  return { status, body: tag('Response', tag('Errors', tag('Error', tag('Code', code) + tag('Message', text)))) }
}

export class MemoryVpc {
  readonly clock = new VirtualClock()
  /** `rtb-a` is the main table. */
  readonly tables: Tables = { 'rtb-a': {}, 'rtb-b': {} }
  /** Instances in the VPC subnet of `rtb-b`. */
  readonly inSecondZone = new Set<number>()
  readonly stopped = new Set<number>()
  readonly terminated = new Set<number>()
  /** Instances whose source/destination check is on. */
  readonly checked = new Set<number>()
  /** What reads show in place of the tables, while they lag. */
  frozen: Tables | null = null
  /** Answers that replace the true ones, by action. */
  readonly refusals = new Map<string, CloudResponse>()
  /** Every action that was asked for. */
  readonly calls: string[] = []
  /** The writes that were done: `1 CreateRoute rtb-a 10.244.1.0/24`. */
  readonly writes: string[] = []

  freeze(): void {
    this.frozen = structuredClone(this.tables)
  }

  /** The transport of an instance. */
  sendOf(host: number): (request: CloudRequest) => Promise<CloudResponse> {
    return async ({ url, body }) => {
      if (url.pathname.startsWith('/latest/')) {
        return { status: 200, body: url.pathname.endsWith('instance-id') ? `i-${host}` : 'test-region-1' }
      }
      const form = Object.fromEntries(new URLSearchParams(body))
      this.calls.push(form.Action!)
      const answer = this.refusals.get(form.Action!) ?? this.#answer(host, form)
      return typeof answer === 'string' ? { status: 200, body: tag(`${form.Action}Response`, answer) } : answer
    }
  }

  /** Starts a node, and resolves after its first check. */
  async start(host: number, peers: readonly Lease[] = [], options: NodeOptions = {}) {
    const { subnet = subnetOfHost(host), routeTables = null, stateDirectory = temporaryDirectory() } = options
    const standing = { isCurrent: true, isOwnExpired: false, unusedSubnets: [], ...options.standing }
    const log = new RecordingLog()
    const backend = new CloudRoutes(
      { type: 'aws-vpc', routeTables },
      {
        clock: this.clock,
        log,
        random: seededRandom(host),
        environment: { AWS_ACCESS_KEY_ID: 'made-up-id', AWS_SECRET_ACCESS_KEY: 'made-up-secret', ...options.variables },
        send: this.sendOf(host),
        resyncMs: CLOUD_RESYNC_MS,
        stateDirectory,
        standing: () => standing,
        onChange: () => {},
      },
    )
    onTestFinished(() => backend.stop('keep'))
    const underlayAddress = parseIpv4(`192.0.2.${host}`)!
    await backend.prepare()
    const node = localNodeWith({ underlayAddress, networks: [networkOf('10.244.0.0/16', subnet)] })
    await backend.start({ ...node, subnetRange: options.isAssigned ? undefined : SUBNET_RANGE })
    await backend.setPeers(peers)
    const codes = () => backend.report().conditions.map(({ code }) => code)
    return { backend, log, standing, stateDirectory, codes }
  }

  #answer(host: number, form: Record<string, string>): string | CloudResponse {
    const { Action, RouteTableId: id = '', DestinationCidrBlock: destination = '', NetworkInterfaceId: target } = form
    if (Action === 'DescribeInstances') return this.#instance(Number(form['InstanceId.1']!.slice('i-'.length)))
    if (Action === 'DescribeRouteTables') return this.#tables()
    const table = this.tables[id] ?? {}
    if (Action === 'ModifyNetworkInterfaceAttribute') this.checked.delete(host)
    else if (Action === 'CreateRoute' && destination in table) return ec2Refusal('RouteAlreadyExists')
    else if (Action !== 'CreateRoute' && !(destination in table)) return ec2Refusal('InvalidRoute.NotFound')
    else if (Action === 'DeleteRoute') delete table[destination]
    else table[destination] = target!
    this.writes.push(`${host} ${Action} ${id} ${destination}`.trim())
    return tag('return', true)
  }

  #instance(host: number): string {
    const members = {
      networkInterfaceId: `eni-${host}`,
      subnetId: this.inSecondZone.has(host) ? 'subnet-b' : 'subnet-a',
      vpcId: 'vpc-1',
      privateIpAddress: `192.0.2.${host}`,
      sourceDestCheck: this.checked.has(host),
    }
    const content = Object.entries(members).map(([name, value]) => tag(name, value))
    return list('reservationSet', [list('instancesSet', [list('networkInterfaceSet', [content.join('')])])])
  }

  #tables(): string {
    const routeOf = ([destination, target]: [string, string]) => {
      const host = /^eni-(\d+)$/.exec(target)?.[1]
      const isGone = this.terminated.has(Number(host))
      const instance = isGone ? '' : tag('instanceId', `i-${host}`)
      const hop = host ? tag('networkInterfaceId', target) + instance : tag('gatewayId', target)
      const state = isGone || this.stopped.has(Number(host)) ? 'blackhole' : 'active'
      return tag('destinationCidrBlock', destination) + hop + tag('state', state) + tag('origin', 'CreateRoute')
    }
    const tables = Object.entries(this.frozen ?? this.tables).map(([id, routes]) => {
      const association = id === 'rtb-a' ? tag('main', true) : tag('subnetId', id.replace('rtb', 'subnet'))
      const routeSet = list('routeSet', Object.entries(routes).map(routeOf))
      return tag('routeTableId', id) + list('associationSet', [association]) + routeSet
    })
    return list('routeTableSet', tables)
  }
}

interface NodeOptions {
  /** True if the store assigns the subnets, as Kubernetes does. */
  readonly isAssigned?: boolean
  readonly subnet?: string
  readonly variables?: Readonly<Record<string, string>>
  readonly routeTables?: readonly string[]
  readonly stateDirectory?: string
  readonly standing?: Partial<LeaseStanding>
}
