// A lease as flannel writes it on a Node: the subnets are the podCIDRs, and the attributes are annotations. No other file
// knows their names.
//
// If the annotations of its own Node change, a program has edited them, and the daemon restores them. With etcd the same
// change would mean that another host uses this node's address.

import {
  formatIpv4,
  formatIpv6,
  isUnicast,
  type Prefix,
  parseIpAddress,
  parseIpPrefix,
  parseIpv4,
  parseIpv6,
  type UnderlayAddress,
} from '../../../../dataplane/index.ts'
import { usageError } from '../../../base/errors.ts'
import { refusePastLimit } from '../../../base/input-limits.ts'
import { familyOf, IP_FAMILIES, type IpFamily } from '../../../base/ip-family.ts'
import { sh, step } from '../../../base/remedy.ts'
import { nameOperand } from '../../../base/shell-command.ts'
import { sanitize } from '../../../base/text.ts'
import { backendNamed } from '../../../config/backend-rows.ts'
import { parseJson, toPlain } from '../../../config/json-document.ts'
import type { AnnotatedAddresses } from '../../../model/lease/assignment.ts'
import { formatGoJson, makeLease } from '../../../model/lease/flannel-json.ts'
import { type Lease, type LeaseAttributes, type LeaseKey, MAX_NODE_ADDRESSES } from '../../../model/lease/lease.ts'
import { LARGEST_REVISION } from '../../../model/lease/lease-file.ts'
import type { NodeObject } from './node-api.ts'

/** The annotations that a daemon writes, without their prefix. */
const WRITTEN = [
  'backend-data',
  'backend-type',
  'backend-v6-data',
  'kube-subnet-manager',
  'public-ip',
  'public-ipv6',
] as const
/** The annotations by which the operator chooses the addresses of a node. A daemon reads them at its start. */
const CHOSEN = ['node-public-ip', 'node-public-ipv6', 'public-ip-overwrite', 'public-ipv6-overwrite']
type Written = Readonly<Partial<Record<(typeof WRITTEN)[number], string>>>

/** Returns the first podCIDR of each family, IPv4 first in whatever order the Node has them; `null` without any. */
export function podCidrsOf({ spec }: NodeObject, families = IP_FAMILIES): LeaseKey | null {
  const texts = spec?.podCIDRs?.length ? spec.podCIDRs : [spec?.podCIDR ?? '']
  const prefixes = texts.flatMap((text): Prefix | [] => parseIpPrefix(text) ?? [])
  const [first, ...more] = families.flatMap(
    (family) => prefixes.find(({ address }) => familyOf(address) === family) ?? [],
  )
  return first === undefined ? null : [first, ...more]
}

/** Returns the addresses of these types that the kubelet or a cloud controller has reported, each once. */
export function statusAddresses({ status }: NodeObject, types = ['InternalIP', 'ExternalIP']): UnderlayAddress[] {
  const listed = (status?.addresses ?? []).filter(({ type }) => types.includes(type))
  return [...new Set(listed.flatMap(({ address }) => parseIpAddress(address ?? '') ?? []))].slice(0, MAX_NODE_ADDRESSES)
}

/** The API server counts a resourceVersion up for all objects of a resource. */
export function revisionNumber(resourceVersion: string): number {
  return Math.min(Number(resourceVersion) || 0, LARGEST_REVISION)
}

export class Annotations {
  readonly #prefix: string

  /** `prefix` ends with `/` or `-`. */
  constructor(prefix: string) {
    this.#prefix = prefix
  }

  /** Returns a text that changes whenever the lease of the Node may have changed. */
  fingerprint(node: NodeObject): string {
    return JSON.stringify([
      node.metadata.uid,
      node.spec?.podCIDR,
      node.spec?.podCIDRs,
      [...WRITTEN, 'public-ip-overwrite', 'public-ipv6-overwrite'].map((name) => this.#read(node, name)),
      statusAddresses(node).map(String).sort(),
    ])
  }

  /**
   * Returns the lease as far as it concerns `families`; `null` if no daemon has annotated the Node; for annotations that
   * are not a lease the reason, as a clause.
   */
  leaseOf(node: NodeObject, families: readonly IpFamily[]): Lease | string | null {
    if (this.#read(node, 'kube-subnet-manager') !== 'true') return null
    const subnets = podCidrsOf(node, families)
    if (subnets === null) return 'it has no podCIDR of the pod network’s address family'
    try {
      const { name, resourceVersion } = node.metadata
      const nodeAddresses = statusAddresses(node)
      const overwrite = this.#read(node, families.includes('ipv4') ? 'public-ip-overwrite' : 'public-ipv6-overwrite')
      return {
        ...makeLease(subnets, this.#attributesOf(node, families), null, revisionNumber(resourceVersion)),
        nodeName: name,
        ...(nodeAddresses.length === 0 ? {} : { nodeAddresses }),
        ...(overwrite ? { hasAddressOverwrite: true } : {}),
      }
    } catch (error) {
      return (error as Error).message
    }
  }

  /**
   * Returns the annotations that differ from these attributes, as in a merge patch: `null` deletes one. Without attributes
   * all are deleted.
   */
  changes(node: NodeObject, attributes: LeaseAttributes | null): Record<string, string | null> {
    const wanted = attributes === null ? {} : format(attributes)
    const changed = WRITTEN.filter((name) => wanted[name] !== this.#read(node, name))
    return Object.fromEntries(changed.map((name) => [this.#prefix + name, wanted[name] ?? null]))
  }

  /** Returns the annotations with a value that these attributes replace or delete, each as `name=value`. */
  replaced(node: NodeObject, attributes: LeaseAttributes): string[] {
    const wanted = format(attributes)
    const lost = WRITTEN.filter((name) => ![wanted[name], undefined, '', 'null'].includes(this.#read(node, name)))
    return lost.map((name) => this.#shown(node, name))
  }

  /** Returns the annotations that choose the addresses of the node, as `name=value`; empty without any. */
  chosen(node: NodeObject): string {
    return CHOSEN.flatMap((name) => (this.#read(node, name) ? this.#shown(node, name) : [])).join(', ')
  }

  /** Returns the addresses that the operator has set. @throws FlanneletteError `usage` */
  addressesOf(node: NodeObject): AnnotatedAddresses {
    const hostIpv4 = (text: string) => {
      const address = parseIpv4(text)
      return address !== null && isUnicast(address) ? address : null
    }
    const read = (ipv4: string, ipv6: string): UnderlayAddress[] =>
      [this.#address(node, ipv4, hostIpv4), this.#address(node, ipv6, parseIpv6)].filter((ip) => ip !== null)
    try {
      return {
        local: read('node-public-ip', 'node-public-ipv6'),
        published: read('public-ip-overwrite', 'public-ipv6-overwrite'),
      }
    } catch (error) {
      const { name } = node.metadata
      throw usageError(
        `Node ${name}: ${(error as Error).message}`,
        step('Correct or remove the annotation.', sh`kubectl edit node ${nameOperand(name)}`),
      )
    }
  }

  #attributesOf(node: NodeObject, families: readonly IpFamily[]): LeaseAttributes {
    const hasIpv4 = families.includes('ipv4')
    const hasIpv6 = families.includes('ipv6')
    const publicIp = (hasIpv4 ? this.#address(node, 'public-ip', parseIpv4) : null) ?? 0
    const publicIpv6 = hasIpv6 ? this.#address(node, 'public-ipv6', parseIpv6) : null
    if (publicIp === 0 && publicIpv6 === null) {
      throw new Error(`the annotation ${this.#prefix}${hasIpv4 ? 'public-ip' : 'public-ipv6'} is missing`)
    }
    const backendData = hasIpv4 ? this.#json(node, 'backend-data') : null
    const backendV6Data = hasIpv6 ? this.#json(node, 'backend-v6-data') : null
    return {
      publicIp,
      publicIpv6,
      backendType: this.#read(node, 'backend-type') ?? '',
      ...(backendData === null ? {} : { backendData }),
      ...(backendV6Data === null ? {} : { backendV6Data }),
    }
  }

  #address<Address>(node: NodeObject, name: string, parse: (text: string) => Address | null): Address | null {
    const text = this.#read(node, name)
    if (!text) return null
    const address = parse(text)
    if (address !== null) return address
    throw new Error(
      `the annotation ${this.#prefix}${name} is not an address of the right IP version: "${sanitize(text, 50)}"`,
    )
  }

  #json(node: NodeObject, name: string): unknown {
    const text = this.#read(node, name) || 'null'
    refusePastLimit(`the annotation ${this.#prefix}${name}`, 'leaseValue', Buffer.byteLength(text))
    try {
      return toPlain(parseJson(text))
    } catch {
      throw new Error(`the annotation ${this.#prefix}${name} is not JSON`)
    }
  }

  #shown(node: NodeObject, name: string): string {
    return `${name}=${sanitize(this.#read(node, name) ?? '')}`
  }

  #read({ metadata }: NodeObject, name: string): string | undefined {
    return metadata.annotations?.[this.#prefix + name]
  }
}

/** flannel writes the IPv4 pair for every backend, except for vxlan without IPv4. */
function format({ publicIp, publicIpv6, backendType, backendData, backendV6Data }: LeaseAttributes): Written {
  const hasIpv4 = backendNamed(backendType)?.nextHop !== 'vtep-mac' || backendData !== undefined
  const hasIpv6 = publicIpv6 !== null || backendV6Data !== undefined
  return {
    'kube-subnet-manager': 'true',
    'backend-type': backendType,
    ...(hasIpv4 ? { 'public-ip': formatIpv4(publicIp), 'backend-data': formatGoJson(backendData ?? null) } : {}),
    ...(hasIpv6 ? { 'backend-v6-data': formatGoJson(backendV6Data ?? null) } : {}),
    ...(publicIpv6 === null ? {} : { 'public-ipv6': formatIpv6(publicIpv6) }),
  }
}
