// The settings of the Docker network, by the version of Docker. The names are those of libnetwork/drivers/bridge in moby.
import { parseIpPrefix } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { familyOf, type IpFamily } from '../../base/ip-family.ts'
import { DOCKER_BRIDGE } from '../../host/engine-bridges.ts'
import type { SubnetEnv } from '../delegate-config.ts'
import { subnetOptions } from './address-ranges.ts'
import { describeShare } from './engine-network.ts'

const MTU_OPTION = 'com.docker.network.driver.mtu'
const BRIDGE_OPTION = 'com.docker.network.bridge'

/**
 * From this version on, Docker drops what is routed to a container: in the table `raw`, and in the chain DOCKER unless the
 * port is published. The option `trusted_host_interfaces` lifts only the first drop, and the gateway mode below lifts both.
 * Docker 27 refuses that mode. Older versions list it among the options, but do not apply it even after an upgrade.
 */
const FIRST_GUARDING_VERSION = 28
const OPEN_MODE = 'nat-unprotected'
const FIRST_VERSION_WITHOUT_IPV4 = 28

/** The fields that are read of `docker network inspect`. */
export interface InspectedNetwork {
  readonly IPAM: { readonly Config: readonly { readonly Subnet: string; readonly IPRange?: string }[] | null }
  readonly Options: Readonly<Record<string, string>> | null
  readonly Labels: Readonly<Record<string, string>> | null
}

/** Returns the options of `docker network create`. @throws FlanneletteError `config-invalid` */
export function creationOptions(
  { subnets, mtuBytes }: SubnetEnv,
  majorVersion: number,
  hasFixedRange = false,
): string[] {
  const families = subnets.map(familyOfSubnet)
  const settings = [
    `${BRIDGE_OPTION}.name=${DOCKER_BRIDGE}`,
    `${BRIDGE_OPTION}.enable_ip_masquerade=false`,
    `${MTU_OPTION}=${mtuBytes}`,
  ]
  if (majorVersion >= FIRST_GUARDING_VERSION) {
    settings.push(...families.map((family) => `${gatewayModeOption(family)}=${OPEN_MODE}`))
  }
  return [
    ...familyOptions(families, majorVersion),
    ...subnetOptions(subnets, hasFixedRange),
    ...settings.flatMap((setting) => ['--opt', setting]),
  ]
}

function familyOptions(families: readonly IpFamily[], majorVersion: number): string[] {
  if (!families.includes('ipv6')) return []
  if (families.includes('ipv4')) return ['--ipv6']
  if (majorVersion >= FIRST_VERSION_WITHOUT_IPV4) return ['--ipv6', '--ipv4=false']
  const message = `this node has only an IPv6 subnet, but Docker ${majorVersion} cannot create a network without IPv4`
  const remedy = `Use Docker ${FIRST_VERSION_WITHOUT_IPV4} or later, or Podman.`
  throw new FlanneletteError('config-invalid', message, { remedy })
}

/** Equals {@link describeWanted} unless the network must be created again. */
export function describePresent({ IPAM, Options }: InspectedNetwork, mtuBytes = Number(Options?.[MTU_OPTION])): string {
  const subnets = (IPAM.Config ?? []).map(({ Subnet }) => Subnet)
  const isOpen = subnets.every((subnet) => Options?.[gatewayModeOption(familyOfSubnet(subnet))] === OPEN_MODE)
  return describe(subnets, mtuBytes, isOpen)
}

export function describeWanted({ subnets, mtuBytes }: SubnetEnv, majorVersion: number): string {
  return describe(subnets, mtuBytes, majorVersion >= FIRST_GUARDING_VERSION)
}

function describe(subnets: readonly string[], mtuBytes: number, isOpen: boolean): string {
  // Docker's client sends the subnets in a random order.
  const ordered = [...subnets].sort((first, second) => familyOfSubnet(first).localeCompare(familyOfSubnet(second)))
  const share = describeShare(ordered, mtuBytes)
  return isOpen ? `${share} in the gateway mode ${OPEN_MODE}` : share
}

function gatewayModeOption(family: IpFamily): string {
  return `${BRIDGE_OPTION}.gateway_mode_${family}`
}

function familyOfSubnet(subnet: string): IpFamily {
  return familyOf(parseIpPrefix(subnet)!.address)
}
