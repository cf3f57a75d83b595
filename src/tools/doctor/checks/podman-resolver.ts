// Podman's resolver (aardvark-dns) needs port 53 on its bridge, so no DNS server of the host may listen on all addresses.

import { PRIVATE_RANGES } from '../../../base/private-ranges.ts'
import { type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { sanitize } from '../../../base/text.ts'
import { isPodmanBridge } from '../../../host/engine-bridges.ts'
import { globalAddresses, isFlannelDevice, linkWithAddress } from '../../../host/links.ts'
import { covers } from '../../../host/routes/policy-rules.ts'
import { type Finding, warning } from '../../node/finding.ts'
import type { DnsListener } from '../dns-listeners.ts'
import type { Facts } from '../facts.ts'

/** These hold the published ports of containers. */
const PORT_PUBLISHERS = ['docker-proxy', 'dockerd', 'conmon', 'rootlessport', 'rootlesskit', 'pasta', 'pasta.avx2']
/** That of Podman's default network, which has no resolver. */
const DEFAULT_PODMAN_BRIDGE = /^(cni-)?podman0$/
const KEEP_PRIVATE =
  'After the next step, the server responds to everyone who can reach these addresses. If a router or your provider forwards port 53 from the Internet to one of them, block that first.'

type HostFacts = Pick<Facts, 'names' | 'engine' | 'links' | 'view'>

export function podmanResolver(facts: HostFacts): Finding[] {
  const holder = facts.names?.portHolder
  if (!holder) return []
  const program = `${sanitize(holder.program)} (${sanitize(holder.unit ?? `process ${holder.pid}`)})`
  const message = `${program} has port 53 on all addresses, so Podman's resolver cannot start, and at a boot it may take the port first`
  return [warning(message, steps(freePort(holder, facts), resumePodman(facts)))]
}

/** Returns the addresses that the Internet does not reach, and that Podman's resolver does not need. */
function privateAddresses({ links, view }: HostFacts): string[] {
  const { node, lease } = view.status ?? {}
  // A cloud leads the public address of a host to its private one.
  const exposed = lease?.publicIp === node?.underlayAddress ? undefined : node?.underlayAddress
  return links
    .filter(({ ifname }) => DEFAULT_PODMAN_BRIDGE.test(ifname) || !(isPodmanBridge(ifname) || isFlannelDevice(ifname)))
    .flatMap((link) => globalAddresses(link).map(({ local }) => local))
    .filter((address) => address !== exposed && PRIVATE_RANGES.some((range) => covers(range, address)))
}

/** Returns how the other program frees the port, and goes on serving its clients. */
function freePort({ program: name, unit, dnsmasq }: DnsListener, facts: HostFacts): Remedy {
  const program = sanitize(name)
  const addresses = privateAddresses(facts)
  const lan = addresses.find((address) => address === facts.view.status?.node?.underlayAddress)
  if (PORT_PUBLISHERS.includes(name)) {
    const ports = ['udp', 'tcp'].map((protocol) => `-p ${lan ?? '127.0.0.1'}:53:53/${protocol}`).join(' ')
    return `A container publishes port 53. Create that container again with the port on the address that its clients use, for example with ${ports}.`
  }
  const restart = unit === null ? `Restart ${program}.` : step(`Restart ${program}.`, sh`systemctl restart ${unit}`)
  const listed = ['127.0.0.1', ...(linkWithAddress(facts, '::1') ? ['::1'] : []), ...addresses]
  if (dnsmasq !== undefined) {
    const { file, isRestricted } = dnsmasq
    // With an address in its config, dnsmasq ignores --local-service, so only the list keeps the Internet out.
    const options = ['bind-dynamic', ...(isRestricted ? [] : [`listen-address=${listed.join()}`])]
    const text = isRestricted
      ? 'Let dnsmasq take the port only where its config lets it respond.'
      : "Let dnsmasq listen only on the host's private addresses. If its clients use another address, add that to the list."
    return steps(
      !isRestricted && KEEP_PRIVATE,
      file === null
        ? `${text} Start it with these additional options: ${options.map((option) => `--${option}`).join(' ')}.`
        : step(text, sh`printf '\\n%s\\n' ${options} >>${file}`),
      restart,
    )
  }
  const link = lan === undefined ? undefined : linkWithAddress(facts, lan)
  if (name === 'pihole-FTL' && link && globalAddresses(link).every(({ local }) => addresses.includes(local))) {
    const bind = sh`pihole-FTL --config dns.interface ${link.ifname} && pihole-FTL --config dns.listeningMode BIND`
    const text = `If all clients of Pi-hole 6 are on ${link.ifname}, let Pi-hole listen only there and on loopback.`
    return steps(KEEP_PRIVATE, step(text, bind), restart)
  }
  const text = `Configure ${program} to listen only on the addresses that its clients use, such as ${listed.join(', ')}. Leave out each address that the Internet can reach.`
  return steps(text, restart)
}

/** Podman 4 runs a container without its resolver. Podman 5 fails to start the container. */
function resumePodman({ engine }: HostFacts): Remedy {
  const failed = (engine?.containers ?? []).filter(({ hasFailedToStart }) => hasFailedToStart).map(({ name }) => name)
  return steps(
    step("Start Podman's resolver.", sh`podman network reload --all`),
    failed.length > 0 && step('Start the containers that Podman could not start.', sh`podman start ${failed}`),
  )
}
