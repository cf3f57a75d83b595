// The config of the delegate, made of the plugin's own config and subnet.env as flannel's plugin makes it.

import { formatPrefix, type Prefix, parseIpv6Prefix, parsePrefix } from '../../dataplane/index.ts'
import { shadowedKeys } from '../base/go-fields.ts'
import { isJsonObject, type JsonObject } from '../base/json-object.ts'
import { fileProblem, readRegularFile } from '../base/own-file.ts'
import { remedyText, sh, step, steps } from '../base/remedy.ts'
import { parseDotenv, quoteRefusedValue } from '../model/state/subnet-file.ts'
import { CNI_CODE, CniError } from './protocol.ts'

/** The content of subnet.env, with prefixes as text without host bits, IPv4 first. */
export interface SubnetEnv {
  readonly networks: readonly string[]
  readonly subnets: readonly string[]
  readonly mtuBytes: number
  readonly ipMasq: boolean
}

/** Stands in for subnet.env in a DEL: delegates require a range, and release addresses by container. RFC 5737. */
export const UNKNOWN_NETWORK: SubnetEnv = { networks: [], subnets: ['192.0.2.0/24'], mtuBytes: 1500, ipMasq: true }

const FIND_WHY_NOT_READY = steps(
  'The daemon of this node writes the file when it is ready.',
  step(
    'On Kubernetes, find the flannel pod of this node, and read its log with kubectl logs.',
    sh`kubectl get pods -A -o wide`,
  ),
  step('With systemd, read the journal.', sh`journalctl -u flannelette`),
)

/** @throws CniError `tryAgainLater`: the daemon writes the file, and restores it */
export function readSubnetEnv(path: string): SubnetEnv {
  const refusal = (why: string) =>
    new CniError(
      CNI_CODE.tryAgainLater,
      `${path} ${why}`,
      // A node of Kubernetes has no flannelette outside the daemon's pod.
      remedyText(FIND_WHY_NOT_READY),
    )
  let values: ReadonlyMap<string, string>
  try {
    values = parseDotenv(readRegularFile(path, 'subnetFile'))
  } catch (error) {
    throw refusal(
      (error as NodeJS.ErrnoException).code === 'ENOENT' ? 'is missing' : `cannot be read: ${fileProblem(error)}`,
    )
  }
  const required = [['NETWORK', 'IPV6_NETWORK'], ['SUBNET', 'IPV6_SUBNET'], ['MTU'], ['IPMASQ']]
  const missing = required
    .map((names) => names.map((name) => `FLANNEL_${name}`))
    .filter((names) => !names.some((name) => values.has(name)))
  if (missing.length > 0) throw refusal(`lacks ${missing.flat().join(', ')}`)
  const invalid = (name: string) => refusal(`has an invalid ${name}: ${quoteRefusedValue(values.get(name)!)}`)
  const prefixes = (name: string, parse: (text: string) => Prefix | null, most: number) => {
    const found = (values.get(name)?.split(',') ?? []).map((text) => parse(text.trim()))
    if (found.includes(null) || found.length > most) throw invalid(name)
    return [...new Set(found.map((prefix) => formatPrefix(prefix!)))]
  }
  if (!/^\d{1,9}$/.test(values.get('FLANNEL_MTU')!)) throw invalid('FLANNEL_MTU')
  if (!/^(?:true|false)$/i.test(values.get('FLANNEL_IPMASQ')!)) throw invalid('FLANNEL_IPMASQ')
  return {
    networks: [
      ...prefixes('FLANNEL_NETWORK', parsePrefix, Infinity),
      ...prefixes('FLANNEL_IPV6_NETWORK', parseIpv6Prefix, Infinity),
    ],
    subnets: [...prefixes('FLANNEL_SUBNET', parsePrefix, 1), ...prefixes('FLANNEL_IPV6_SUBNET', parseIpv6Prefix, 1)],
    mtuBytes: Number(values.get('FLANNEL_MTU')),
    ipMasq: values.get('FLANNEL_IPMASQ')!.toLowerCase() === 'true',
  }
}

/** @throws CniError `invalidConfig` */
export function delegateConfig(own: JsonObject, { networks, subnets, mtuBytes, ipMasq }: SubnetEnv): JsonObject {
  const delegate = objectAt(own, 'delegate')
  const ipam = objectAt(own, 'ipam')
  const { type = 'bridge' } = delegate
  const routes = ipam.routes ?? []
  if (typeof own.name !== 'string' || own.name === '') throw invalidConfig('the network has no "name"')
  if (typeof type !== 'string') throw invalidConfig('"delegate.type" is not a string')
  if ('name' in delegate)
    throw invalidConfig('"delegate" must not have a "name"', 'The delegate gets the name of the network.')
  if ('ipam' in delegate) throw invalidConfig('"delegate" must not have an "ipam"', 'Put "ipam" beside "delegate".')
  if (!Array.isArray(routes)) throw invalidConfig('"ipam.routes" is not a list')
  return {
    ipMasq: !ipMasq,
    mtu: mtuBytes,
    ...(type === 'bridge' ? { isGateway: true } : {}),
    ...delegate,
    type,
    name: own.name,
    ...(own.cniVersion ? { cniVersion: own.cniVersion } : {}),
    ...(own.runtimeConfig ? { runtimeConfig: own.runtimeConfig } : {}),
    ipam: {
      type: 'host-local',
      ...ipam,
      ranges: subnets.map((subnet) => [{ subnet }]),
      routes: [...routes, ...networks.map((dst) => ({ dst }))],
    },
  }
}

/**
 * Returns a sentence for each key that the delegate will not read. flannel's plugin looks for its keys of `delegate` and
 * `ipam` in one spelling, and adds its defaults beside other spellings. Pods keep that network with this plugin.
 */
export function ignoredKeys(config: JsonObject): string[] {
  return Object.entries({ delegate: config, ipam: objectAt(config, 'ipam') }).flatMap(([name, object]) =>
    shadowedKeys(object).map(
      ({ key, by }) => `in "${name}", ${JSON.stringify(by)} overrides ${JSON.stringify(key)}; use one spelling`,
    ),
  )
}

/** Returns compact JSON with sorted keys, as Go writes a map. */
export function formatDelegateConfig(config: JsonObject): string {
  const sorted = (value: JsonObject) => Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
  return JSON.stringify(config, (_key, value: unknown) => (isJsonObject(value) ? sorted(value) : value))
}

function objectAt(config: JsonObject, key: string): JsonObject {
  const value = config[key] ?? {}
  if (isJsonObject(value)) return value
  throw invalidConfig(`"${key}" is not an object`)
}

export function invalidConfig(message: string, details?: string): CniError {
  return new CniError(CNI_CODE.invalidConfig, message, details)
}
