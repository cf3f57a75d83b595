// Nodes and annotations for tests, and the objects of docs/deploy/kubernetes.
import { readFileSync } from 'node:fs'
import { parse, parseAllDocuments } from 'yaml'
import { numberedPeer } from '../host/peer-lease.ts'
import { ROOT } from '../rules/source-tree.ts'
import type { AccessRule, ApiObject } from './api-model.ts'

export const MANIFESTS = `${ROOT}/docs/deploy/kubernetes`

export function parseObjects(yaml: string): ApiObject[] {
  return parseAllDocuments(yaml).flatMap((document) => document.toJS() ?? [])
}

export function shippedObjects(): ApiObject[] {
  const { resources } = parse(readFileSync(`${MANIFESTS}/kustomization.yaml`, 'utf8')) as { resources: string[] }
  return resources.flatMap((file) => parseObjects(readFileSync(`${MANIFESTS}/${file}`, 'utf8')))
}

export function shippedObject(kind: string): ApiObject {
  return shippedObjects().find((object) => object.kind === kind)!
}

export function relayDaemonSet(): ApiObject {
  return parse(readFileSync(`${ROOT}/docs/deploy/multicast/daemonset.yaml`, 'utf8'))
}

/** The rules of the shipped ClusterRole, without one verb. */
export function shippedRules(without = ''): AccessRule[] {
  const rules = shippedObject('ClusterRole').rules as AccessRule[]
  return rules
    .map((rule) => ({ ...rule, verbs: rule.verbs.filter((verb) => verb !== without) }))
    .filter(({ verbs }) => verbs.length > 0)
}

/** Puts flannel's prefix in front of each name; `null` deletes in a patch. */
export function prefixed(values: Readonly<Record<string, string | null>>, prefix = 'flannel.alpha.coreos.com/') {
  return Object.fromEntries(Object.entries(values).map(([name, value]) => [prefix + name, value]))
}

/** What flanneld writes for the backend vxlan. */
export function vxlanAnnotations(publicIp: string, mac: string, prefix?: string) {
  const data = `{"VNI":1,"VtepMAC":"${mac}"}`
  return prefixed(
    { 'backend-data': data, 'backend-type': 'vxlan', 'kube-subnet-manager': 'true', 'public-ip': publicIp },
    prefix,
  )
}

export function nodeObject(name: string, podCIDRs: readonly string[], annotations?: ApiObject): ApiObject {
  const spec = podCIDRs.length === 0 ? {} : { podCIDR: podCIDRs[0], podCIDRs }
  return { apiVersion: 'v1', kind: 'Node', metadata: { name, ...(annotations && { annotations }) }, spec }
}

/** `node<host>` of a flanneld at 192.0.2.<host>, with 10.244.<host>.0/24. */
export function flannelNode(host: number): ApiObject {
  const mac = `0a:00:00:00:00:${host.toString(16).padStart(2, '0')}`
  return nodeObject(`node${host}`, [`10.244.${host}.0/24`], vxlanAnnotations(`192.0.2.${host}`, mac))
}

/** A Node of 12 kB. As in a real one, most of that is the list of 50 images. */
export function largeNode(index: number): ApiObject {
  const { subnet, publicIp, mac } = numberedPeer(index)
  const images = Array.from({ length: 50 }, (_, image) => {
    const name = `registry.example/platform/applications/service-${image}`
    return { names: [`${name}@sha256:${'0'.repeat(64)}`, `${name}:v1.20.3-bookworm`], sizeBytes: 123_456_789 }
  })
  const addresses = [{ type: 'InternalIP', address: publicIp }]
  return { ...nodeObject(`n${index}`, [subnet], vxlanAnnotations(publicIp, mac)), status: { addresses, images } }
}
