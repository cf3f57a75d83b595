// The operations of the CNI plugin (CNI specification 1.1.0, section 2). Each one makes or finds the config of the delegate,
// usually `bridge` with `host-local`, and runs it.

import { existsSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import { parseIpPrefix } from '../../dataplane/index.ts'
import { goFields } from '../base/go-fields.ts'
import { InputTooLargeError } from '../base/input-limits.ts'
import { isJsonObject, type JsonObject } from '../base/json-object.ts'
import { orNull } from '../base/or-null.ts'
import { remedyText } from '../base/remedy.ts'
import { NotTextError } from '../base/text-input.ts'
import { DEFAULT_SUBNET_FILE } from '../config/flag-table.ts'
import { JsonProblem, parsePlainJson } from '../config/json-document.ts'
import { isRelayPort } from '../host/pod-bridge.ts'
import {
  bridgeOf,
  countReserved,
  describeUse,
  namesIn,
  podAddressesOf,
  remedyForUse,
  reservationFolder,
} from '../host/reservations.ts'
import { findPlugin, runDelegate, withAttachmentLock } from './delegate.ts'
import {
  delegateConfig,
  ignoredKeys,
  invalidConfig,
  readSubnetEnv,
  type SubnetEnv,
  UNKNOWN_NETWORK,
} from './delegate-config.ts'
import {
  type Attachment,
  attachmentOf,
  CNI_CODE,
  CNI_VERSIONS,
  type CniEnvironment,
  CniError,
  requireVariable,
} from './protocol.ts'
import { DEFAULT_DATA_DIRECTORY, SavedConfigs, USUAL_INTERFACE } from './saved-configs.ts'

const VALID_ATTACHMENTS = 'cni.dev/valid-attachments'
const OWN_KEYS = [
  'cniVersion',
  'name',
  'subnetFile',
  'dataDir',
  'delegate',
  'ipam',
  'runtimeConfig',
  'prevResult',
  VALID_ATTACHMENTS,
]

interface Invocation {
  readonly environment: CniEnvironment
  readonly own: JsonObject
  readonly subnetFile: string
  readonly saved: SavedConfigs
  /** Receives sentences for standard error, which the runtime logs. */
  readonly notices: string[]
}

/** By `CNI_COMMAND`, with the version that introduced it. `run` resolves with the output. */
const OPERATIONS = new Map<string, { readonly since: string; run(call: Invocation): Promise<string> }>([
  ['ADD', { since: '0.1.0', run: add }],
  ['DEL', { since: '0.1.0', run: (call) => del(call, attachmentOf(call.environment)) }],
  ['CHECK', { since: '0.4.0', run: check }],
  ['STATUS', { since: '1.1.0', run: status }],
  ['GC', { since: '1.1.0', run: collectGarbage }],
])

/** Never rejects: a failure is the error object of the specification, with exit code 1. */
export async function runPlugin(
  environment: CniEnvironment,
  readInput: () => string,
): Promise<{ output: string; notices: readonly string[]; exitCode: number }> {
  const notices: string[] = []
  let own: JsonObject | null = null
  const response = (fields: JsonObject) =>
    `${JSON.stringify({ cniVersion: own?.cniVersion ?? CNI_VERSIONS.at(-1), ...fields })}\n`
  try {
    own = parseOwnConfig(readInput())
    if (environment.CNI_COMMAND === 'VERSION')
      return { output: response({ supportedVersions: CNI_VERSIONS }), notices, exitCode: 0 }
    return { output: await runOperation(environment, own, notices), notices, exitCode: 0 }
  } catch (error) {
    const { code, message, details } = asCniError(error)
    return { output: response({ code, msg: message, ...(details === '' ? {} : { details }) }), notices, exitCode: 1 }
  }
}

/** A runtime passes plain JSON. An operator who tries a config passes the file as an editor has saved it. */
function parseOwnConfig(text: string): JsonObject | null {
  const config = text.trim() === '' ? null : parsePlainJson(text)
  return isJsonObject(config) ? goFields(config, OWN_KEYS) : null
}

function asCniError(error: unknown): CniError {
  if (error instanceof CniError) return error
  if (error instanceof JsonProblem)
    return new CniError(CNI_CODE.undecodable, `the network config on standard input is not JSON: ${error.message}`)
  if (error instanceof InputTooLargeError || error instanceof NotTextError)
    return new CniError(CNI_CODE.undecodable, error.message, remedyText(error.remedy))
  return new CniError(CNI_CODE.internal, String(error))
}

function runOperation(environment: CniEnvironment, own: JsonObject | null, notices: string[]): Promise<string> {
  const command = environment.CNI_COMMAND ?? ''
  const operation = OPERATIONS.get(command)
  if (operation === undefined)
    throw new CniError(CNI_CODE.invalidEnvironment, `CNI_COMMAND is unknown: ${JSON.stringify(command)}`)
  if (own === null)
    throw new CniError(CNI_CODE.undecodable, 'the network config on standard input is not a JSON object')
  const version = textAt(own, 'cniVersion', '0.1.0')
  const usable = CNI_VERSIONS.slice(CNI_VERSIONS.indexOf(operation.since))
  if (!usable.includes(version)) {
    throw new CniError(
      CNI_CODE.incompatibleVersion,
      `cannot run ${command} with cniVersion ${version}`,
      `Use one of ${usable.join(', ')}.`,
    )
  }
  const saved = new SavedConfigs(textAt(own, 'dataDir', DEFAULT_DATA_DIRECTORY))
  return operation.run({ environment, own, saved, notices, subnetFile: textAt(own, 'subnetFile', DEFAULT_SUBNET_FILE) })
}

function textAt(config: JsonObject, key: string, standard: string): string {
  const value = config[key] || standard
  if (typeof value === 'string') return value
  throw invalidConfig(`"${key}" is not a string`)
}

/** The saved config stays after a failure, for the DEL that follows. */
function add({ environment, own, subnetFile, saved, notices }: Invocation): Promise<string> {
  const attachment = attachmentOf(environment)
  requireVariable(environment, 'CNI_NETNS')
  const network = readSubnetEnv(subnetFile)
  const config = delegateConfig(own, network)
  notices.push(...ignoredKeys(config))
  findPlugin(String(config.type), environment)
  return withAttachmentLock(attachment, (lock) => {
    saved.write(attachment, config)
    return runDelegate(config, environment, lock).catch((error) => {
      throw withUsedUpSubnet(error, config, network.subnets)
    })
  })
}

/** Without a saved config the delegate gets a new one: it may still hold an address and an interface. */
function del(call: Invocation, attachment: Attachment): Promise<string> {
  const { environment, saved } = call
  return withAttachmentLock(attachment, async (lock) => {
    const config = saved.read(attachment) ?? configForRemoval(call)
    const run = (delegate: JsonObject) => runDelegate(withResult(delegate, call.own), environment, lock)
    if (config !== null) await run(config).catch((error: CniError) => run(correctedConfig(call, config, error)))
    saved.remove(attachment)
    return ''
  })
}

/**
 * A delegate that refused a config in ADD refuses it in DEL as well. Returns the config that the operator has set since.
 * @throws `error` unless that is another config for the same delegate
 */
function correctedConfig({ own, subnetFile }: Invocation, failed: JsonObject, error: CniError): JsonObject {
  const config =
    error.code === CNI_CODE.tryAgainLater ? null : orNull(() => delegateConfig(own, readSubnetEnv(subnetFile)))
  if (config === null || config.type !== failed.type || isDeepStrictEqual(config, failed)) throw error
  return config
}

/** Returns `null` for an invalid config and a missing delegate, with which no ADD has begun. */
function configForRemoval({ environment, own, subnetFile }: Invocation): JsonObject | null {
  const network = orNull(() => readSubnetEnv(subnetFile)) ?? UNKNOWN_NETWORK
  const config = orNull(() => delegateConfig(own, network))
  return config !== null && orNull(() => findPlugin(String(config.type), environment)) !== null ? config : null
}

/** A result has the format of its version, which may have changed since the ADD. */
function withResult(config: JsonObject, { prevResult, cniVersion }: JsonObject): JsonObject {
  return prevResult && cniVersion === config.cniVersion ? { ...config, prevResult } : config
}

/** Also fails if the node has another subnet now: peers would not route to the pod. */
async function check({ environment, own, subnetFile, saved }: Invocation): Promise<string> {
  const attachment = attachmentOf(environment)
  requireVariable(environment, 'CNI_NETNS')
  const config = saved.read(attachment)
  if (config === null)
    throw new CniError(CNI_CODE.unknownContainer, `found no saved config of ${attachment.containerID}`)
  const present = delegateConfig(own, readSubnetEnv(subnetFile))
  const [before, now] = [config, present].map(({ ipam }) => JSON.stringify((ipam as JsonObject | undefined)?.ranges))
  if (before !== now)
    throw new CniError(
      CNI_CODE.internal,
      `the pod has an address of ${before}, the node has ${now}`,
      'Recreate the pod.',
    )
  await runDelegate({ ...config, cniVersion: own.cniVersion, prevResult: withGateways(own.prevResult) }, environment)
  return ''
}

/**
 * Gives a route without a gateway that of its family, as the delegate did when it added the route: bridge 1.1 would look for a
 * route without one.
 */
function withGateways(result: unknown): unknown {
  if (!isJsonObject(result) || !Array.isArray(result.routes) || !Array.isArray(result.ips)) return result
  const { ips, routes } = result
  const gatewayOf = (dst: string) => ips.find(({ address }) => address.includes(':') === dst.includes(':'))?.gateway
  return { ...result, routes: routes.map((route) => ({ gw: gatewayOf(route.dst), ...route })) }
}

async function status({ environment, own, subnetFile }: Invocation): Promise<string> {
  let network: SubnetEnv
  try {
    network = readSubnetEnv(subnetFile)
  } catch (error) {
    const { message, details } = error as CniError
    throw new CniError(CNI_CODE.notAvailable, message, details)
  }
  // The specification makes CNI_PATH optional here.
  if (environment.CNI_PATH) await runDelegate(delegateConfig(own, network), environment)
  return ''
}

/**
 * Deletes the attachments of this network that the runtime does not list, continues after errors, and reports them all.
 * Without a list no attachment is known to be stale, and only the delegate runs.
 */
async function collectGarbage(call: Invocation): Promise<string> {
  const { environment, own, saved } = call
  const valid = validAttachments(own)
  // flannel's plugin saves the config of any interface under the name that means eth0 here.
  const isValid = ({ containerID, ifname }: Attachment) =>
    valid === null ||
    valid.some(
      (listed) => listed.containerID === containerID && (listed.ifname === ifname || ifname === USUAL_INTERFACE),
    )
  const failures: CniError[] = []
  const remember = (error: CniError) => void failures.push(error)
  for (const stale of saved
    .list()
    .filter((attachment) => !isValid(attachment) && saved.read(attachment)?.name === own.name)) {
    const variables = {
      CNI_COMMAND: 'DEL',
      CNI_CONTAINERID: stale.containerID,
      CNI_IFNAME: stale.ifname,
      CNI_NETNS: '',
    }
    await del({ ...call, environment: { ...environment, ...variables } }, stale).catch(remember)
  }
  const config = delegateConfig(own, orNull(() => readSubnetEnv(call.subnetFile)) ?? UNKNOWN_NETWORK)
  await runDelegate(valid === null ? config : { ...config, [VALID_ATTACHMENTS]: valid }, environment).catch(remember)
  if (failures.length === 0) return ''
  throw new CniError(
    failures[0] instanceof CniError ? failures[0].code : CNI_CODE.internal,
    failures.map(({ message }) => message).join('; '),
  )
}

/** Returns `null` if the runtime has passed no list. @throws CniError `invalidConfig` */
function validAttachments(own: JsonObject): JsonObject[] | null {
  if (own[VALID_ATTACHMENTS] === undefined) return null
  // Go writes an empty list as null.
  const listed = own[VALID_ATTACHMENTS] ?? []
  if (Array.isArray(listed) && listed.every(isJsonObject)) {
    const valid = listed.map((entry) => goFields(entry, ['containerID', 'ifname']))
    // An entry that is not understood may stand for any pod, so nothing is deleted.
    if (valid.every(({ containerID }) => typeof containerID === 'string')) return valid
  }
  throw invalidConfig(`"${VALID_ATTACHMENTS}" is not a list of attachments`)
}

/** Returns the delegate's error, with reservations and pods compared if one of the subnets is used up. */
function withUsedUpSubnet(error: unknown, config: JsonObject, subnets: readonly string[]): unknown {
  const folder = reservationFolder(String(config.name), config.ipam)
  if (!(error instanceof CniError) || folder === null) return error
  try {
    const names = namesIn(folder)
    const prefixes = subnets.flatMap((text) => parseIpPrefix(text) ?? [])
    const subnet = prefixes.find((prefix) => countReserved(names, prefix) >= podAddressesOf(prefix))
    if (subnet === undefined) return error
    const use = { folder, subnet, reserved: countReserved(names, subnet), pods: countPods(bridgeOf(config)) }
    return new CniError(error.code, `${error.message}: ${describeUse(use)}`, remedyText(remedyForUse(use)))
  } catch {
    return error
  }
}

/** The delegate has attached the new pod to the bridge before it asked for an address, and that port is not counted. */
function countPods(bridge: string | null): number | null {
  const ports = `/sys/class/net/${bridge}/brif`
  if (bridge === null || !existsSync(ports)) return null
  const podPorts = namesIn(ports).filter((name) => !isRelayPort(name))
  return Math.max(0, podPorts.length - 1)
}
