// Decodes the backends `aws-vpc` and `gce`, whose packets follow routes of the cloud's network.
import { sanitize } from '../../base/text.ts'
import type { BackendSettings, CloudBackend } from '../backend-config.ts'
import { invalid } from '../config-error.ts'
import type { FieldKinds, JsonFields } from '../json-fields.ts'
import type { NetworkConfig } from '../network-config.ts'
import { withoutTunnel } from './settings.ts'

export const AWS_VPC_KEYS = { Type: 'string', RouteTableID: 'any' } as const satisfies FieldKinds

export function awsVpcBackend(config: NetworkConfig, fields: JsonFields): BackendSettings {
  return withCloudRoutes(config, { type: 'aws-vpc', routeTables: routeTablesOf(fields) })
}

export function gceBackend(config: NetworkConfig): BackendSettings {
  return withCloudRoutes(config, { type: 'gce', routeTables: null })
}

/** As with flannel, the lease has the public IPv4 address and no type, and only the IPv4 subnet gets a route. */
function withCloudRoutes(config: NetworkConfig, cloud: CloudBackend): BackendSettings {
  const why = `"${cloud.type}" writes IPv4 routes only`
  if (config.ipv4 === null) {
    throw invalid('EnableIPv6', `without IPv4 needs another Backend: ${why}`, 'use Backend.Type "vxlan"')
  }
  const message = `EnableIPv6 gives pods IPv6 addresses, but no routes between nodes: ${why}`
  const notices = config.ipv6 === null ? [] : [{ field: 'EnableIPv6', message }]
  return { ...withoutTunnel(config), underlay: 'ipv4', cloud, notices }
}

/** flannel takes one ID or a list of them. */
function routeTablesOf(fields: JsonFields): readonly string[] | null {
  const given = fields.get('RouteTableID', 'any')
  if (given === null || given.kind === 'null') return null
  const refusal = (why: string) => fields.refusal('RouteTableID', why)
  const items = given.kind === 'array' ? given.items : [given]
  if (items.length === 0) throw refusal('must name a route table, or be left out')
  const ids = items.map((item) => {
    if (item.kind !== 'string') throw refusal('must be a string or a list of strings')
    if (/^rtb-\w{1,64}$/.test(item.text)) return item.text
    throw refusal(`must hold IDs such as "rtb-0a1b2c3d", not "${sanitize(item.text)}"`)
  })
  return [...new Set(ids)]
}
