// Explains an ADD that has failed because host-local has no address left.
import { existsSync } from 'node:fs'
import { parseIpPrefix } from '../../dataplane/index.ts'
import type { JsonObject } from '../base/json-object.ts'
import {
  bridgeOf,
  countReserved,
  describeUse,
  namesIn,
  podAddressesOf,
  remedyForUse,
  reservationFolder,
} from '../host/reservations.ts'
import { CniError } from './protocol.ts'

/** Returns the delegate's error, with reservations and pods compared if one of the subnets is used up. */
export function withUsedUpSubnet(error: unknown, config: JsonObject, subnets: readonly string[]): unknown {
  const folder = reservationFolder(String(config.name), config.ipam)
  if (!(error instanceof CniError) || folder === null) return error
  try {
    const names = namesIn(folder)
    const prefixes = subnets.flatMap((text) => parseIpPrefix(text) ?? [])
    const subnet = prefixes.find((one) => countReserved(names, one) >= podAddressesOf(one))
    if (subnet === undefined) return error
    const use = { folder, subnet, reserved: countReserved(names, subnet), pods: countPods(bridgeOf(config)) }
    return new CniError(error.code, `${error.message}: ${describeUse(use)}`, remedyForUse(use))
  } catch {
    return error
  }
}

/** The delegate has attached the new pod to the bridge before it asked for an address, and that port is not counted. */
function countPods(bridge: string | null): number | null {
  const ports = `/sys/class/net/${bridge}/brif`
  return bridge !== null && existsSync(ports) ? Math.max(0, namesIn(ports).length - 1) : null
}
