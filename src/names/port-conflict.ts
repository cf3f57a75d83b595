// What the service and `doctor` say if another program has, or has had, port 53 of the name server's address.

import { statSync } from 'node:fs'
import { orNull } from '../base/or-null.ts'
import { type Command, type Remedy, sh, step, steps } from '../base/remedy.ts'
import { sanitize } from '../base/text.ts'
import { isFlannelDevice } from '../host/links.ts'
import { type DnsListener, isOnAllAddresses } from './dns-listeners.ts'
import { PORT_HOLDER_FILE, type RecordedHolder } from './name-files.ts'

/** These hold the published ports of containers. */
const PORT_PUBLISHERS = ['docker-proxy', 'dockerd', 'conmon', 'rootlessport', 'rootlesskit', 'pasta', 'pasta.avx2']
const LOCAL_SERVICE_WARNING =
  'The next step also lets the server respond to other networks, because the server ignores its limit to local networks once its config names an interface. If this host has a public address, first block port 53 from the Internet.'

export interface PortNeeds {
  /** The devices on which the other program must not listen. A name may end with `*`. */
  readonly devices: readonly string[]
  /** The host's interface to its LAN, and the address there. */
  readonly lanInterface: string
  readonly lanAddress: string
}

export function describeHolder(holder: DnsListener): string {
  const where = isOnAllAddresses(holder) ? 'all addresses' : holder.address
  return `${sanitize(holder.program)} (${sanitize(holder.unit ?? `process ${holder.pid}`)}) has port 53 on ${where}`
}

export function describeRecordedHolder({ program }: RecordedHolder): string {
  return `the name server leaves port 53 to ${sanitize(program)}, which had that port before and may start again`
}

/** Returns how the other program frees the port, and goes on serving its clients. */
export function freePortRemedy(holder: DnsListener, { devices, lanInterface, lanAddress }: PortNeeds): Remedy {
  const program = sanitize(holder.program)
  if (PORT_PUBLISHERS.includes(holder.program)) {
    const ports = `-p ${lanAddress}:53:53/udp -p ${lanAddress}:53:53/tcp`
    return `A container publishes port 53. Create that container again with the port on one address, for example with ${ports}.`
  }
  const restart =
    holder.unit === null ? `Restart ${program}.` : step(`Restart ${program}.`, sh`systemctl restart ${holder.unit}`)
  if (holder.program === 'pihole-FTL') {
    const bind = sh`pihole-FTL --config dns.interface ${lanInterface} && pihole-FTL --config dns.listeningMode BIND`
    const text = `If all clients of Pi-hole 6 are on ${lanInterface}, let Pi-hole listen only there and on loopback.`
    return steps(LOCAL_SERVICE_WARNING, step(text, bind), restart)
  }
  if (holder.program !== 'dnsmasq') {
    const text = `Configure ${program} to listen only on the addresses that its clients use, such as ${lanAddress} and 127.0.0.1.`
    return steps(text, restart)
  }
  const options = [
    ...(isOnAllAddresses(holder) ? ['bind-dynamic'] : []),
    ...devices.map((name) => `except-interface=${name}`),
  ]
  const file = dnsmasqConfigOf(holder)
  return steps(
    holder.commandLine.includes('--local-service') && LOCAL_SERVICE_WARNING,
    file === null
      ? `Start that dnsmasq with these additional options: ${options.map((option) => `--${option}`).join(' ')}.`
      : step('Keep that dnsmasq off the devices of the pod network.', sh`printf '\\n%s\\n' ${options} >>${file}`),
    restart,
  )
}

/** Returns `null` if that dnsmasq reads no file of this host, as in a container. */
function dnsmasqConfigOf({ pid, commandLine }: DnsListener): string | null {
  const path = /\0(?:-C\0?|--conf-file[=\0])([^\0]*)/.exec(commandLine.join('\0'))?.[1] ?? '/etc/dnsmasq.conf'
  const ours = orNull(() => statSync(path))
  const theirs = orNull(() => statSync(`/proc/${pid}/root${path}`))
  return ours?.isFile() && ours.dev === theirs?.dev && ours.ino === theirs.ino ? path : null
}

/** @param start starts the name server */
export function takePortRemedy(program: string, start: Command): Remedy {
  const text = `Once ${sanitize(program)} is removed, or set to other addresses, let the name server take the port.`
  return step(text, sh`rm -f ${PORT_HOLDER_FILE} && ${start}`)
}

/** @param device has the address of the name server */
export function portNeedsOf(
  node: { readonly underlayInterface: string; readonly underlayAddress: string },
  device: string | null,
  usesPodman: boolean,
): PortNeeds {
  // Another backend has another device, and Podman's resolver needs the port on its bridge.
  const tunnel = device === null || isFlannelDevice(device) ? 'flannel*' : device
  const devices = usesPodman ? [tunnel, 'podman*'] : [tunnel]
  return { devices, lanInterface: node.underlayInterface, lanAddress: node.underlayAddress }
}
