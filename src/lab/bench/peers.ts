// Other userspace overlays. Each replaces the daemons of a lab, so that it has the same hosts, link, bridges and pods.
import { readFileSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { FlanneletteError } from '../../base/errors.ts'
import { attempt, firstLine, inNamespace, run } from '../../host/command.ts'
import { batch, showJson } from '../../host/ip.ts'
import { endProcesses } from '../../host/process.ts'
import { lastLine, startInNamespace } from '../daemon-process.ts'
import type { Lab } from '../lab.ts'
import { hostFiles, type LabHost, labFiles } from '../lab-state.ts'
import { DAEMON_GRACE_MS } from '../lifecycle.ts'
import { networkConfigJson, planLab, UNDERLAY_INTERFACE } from '../plan.ts'

interface Site extends LabHost {
  /** 1 or 2. */
  readonly number: number
  readonly other: LabHost
  /** Returns the path of a file that is removed with the lab. */
  file(name: string): string
  /** Runs a program on this host until it succeeds. */
  retry(argv: readonly string[]): Promise<void>
}

interface Overlay {
  readonly about: string
  /** Programs besides the overlay itself. */
  readonly needs: readonly string[]
  device(site: Site, lab: Lab): string
  /** Runs for host1, then for host2, and returns the arguments of the program. */
  prepare(site: Site, lab: Lab): Promise<string[]>
  /** Runs when the device exists. */
  configure?(site: Site, device: string): Promise<void>
}

const PORT = 4242
const START_LIMIT_MS = 20_000
const POLL_MS = 100
/** What wg-quick subtracts from the MTU; it is enough for Nebula as well. */
const OVERHEAD_BYTES = 80

const nebula: Overlay = {
  about: 'encrypts with AES-GCM',
  needs: ['nebula-cert'],
  device: () => 'nebula1',
  async prepare({ name, number, subnet, mtuBytes, other, file }) {
    const pair = (flag: string, owner: string) => [
      `-${flag}-crt=${file(`${owner}.crt`)}`,
      `-${flag}-key=${file(`${owner}.key`)}`,
    ]
    if (number === 1) await run(['nebula-cert', 'ca', '-name=bench', ...pair('out', 'ca')])
    const claims = [`-name=${name}`, `-ip=10.245.0.${number}/24`, `-subnets=${subnet}`]
    await run(['nebula-cert', 'sign', ...claims, ...pair('ca', 'ca'), ...pair('out', name)])
    const via = `10.245.0.${3 - number}`
    const mtu = mtuBytes - OVERHEAD_BYTES
    const any = [{ port: 'any', proto: 'any', host: 'any', local_cidr: '0.0.0.0/0' }]
    const config = {
      pki: { ca: file('ca.crt'), cert: file(`${name}.crt`), key: file(`${name}.key`) },
      static_host_map: { [via]: [`${other.underlayAddress}:${PORT}`] },
      // The buffer sizes are those that Nebula's example suggests.
      listen: { host: '0.0.0.0', port: PORT, read_buffer: 10 << 20, write_buffer: 10 << 20 },
      tun: { dev: 'nebula1', mtu, unsafe_routes: [{ route: other.subnet, via, mtu }] },
      firewall: { inbound: any, outbound: any },
    }
    writeFileSync(file(`${name}.yml`), JSON.stringify(config))
    return ['-config', file(`${name}.yml`)]
  },
}

const wireguard: Overlay = {
  about: 'encrypts with ChaCha20-Poly1305',
  needs: ['wg'],
  // The control socket is named after the device, in a directory of the machine.
  device: ({ number }, lab) => `${lab.name}w${number}`,
  async prepare(site, lab) {
    const key = await run(['wg', 'genkey'])
    writeFileSync(site.file(`${site.name}.key`), key, { mode: 0o600 })
    return ['--foreground', this.device(site, lab)]
  },
  async configure({ name, namespace, mtuBytes, other, file, retry }, device) {
    const key = await run(['wg', 'pubkey'], { input: readFileSync(file(`${other.name}.key`), 'utf8') })
    const peer = ['peer', key.trim(), 'endpoint', `${other.underlayAddress}:${PORT}`, 'allowed-ips', other.subnet]
    await retry(['wg', 'set', device, 'listen-port', String(PORT), 'private-key', file(`${name}.key`), ...peer])
    const commands = [
      `link set dev ${device} mtu ${mtuBytes - OVERHEAD_BYTES} up`,
      `route add ${other.subnet} dev ${device}`,
    ]
    await batch('ip', commands, { namespace })
  },
}

const flanneld: Overlay = {
  about: 'backend udp, a proxy in C without encryption',
  needs: ['etcd', 'etcdctl'],
  device: () => 'flannel0',
  async prepare({ name, number, namespace, file, retry }, lab) {
    const url = `http://${lab.endpoint('host1').address}:2379`
    if (number === 1) {
      const etcd = [
        'etcd',
        `--data-dir=${file('etcd')}`,
        `--listen-client-urls=${url}`,
        `--advertise-client-urls=${url}`,
      ]
      startInNamespace(namespace, etcd, file('host1.log'))
      const options = { ...lab.report().options, backend: 'udp' } as const
      await retry([
        'etcdctl',
        `--endpoints=${url}`,
        'put',
        '/coreos.com/network/config',
        networkConfigJson(planLab(options), options),
      ])
    }
    // flanneld asks for the subnet in this file, so the pods keep their addresses.
    return [
      `--etcd-endpoints=${url}`,
      `--iface=${UNDERLAY_INTERFACE}`,
      `--subnet-file=${hostFiles(lab.name, name).subnetFile}`,
    ]
  },
}

export const OTHER_OVERLAYS = { nebula, 'wireguard-go': wireguard, flanneld } as const

export interface OtherOverlay {
  readonly name: keyof typeof OTHER_OVERLAYS
  /** A name in PATH, or a path. */
  readonly program: string
}

/** Replaces the daemons of a lab with two hosts, host-gw and IPv4. @throws FlanneletteError `host-command` */
export async function replaceDaemons(lab: Lab, { name, program }: OtherOverlay, signal?: AbortSignal) {
  const overlay = OTHER_OVERLAYS[name]
  await endProcesses(
    lab.hosts.flatMap(({ daemon }) => daemon ?? []),
    DAEMON_GRACE_MS,
  )
  const sites = lab.hosts.map((_, index) => siteOf(lab, index, signal))
  const pids: number[] = []
  for (const site of sites) {
    await site.retry(['ip', 'route', 'flush', site.other.subnet])
    const argv = [program, ...(await overlay.prepare(site, lab))]
    pids.push(startInNamespace(site.namespace, argv, site.file(`${site.name}.log`)).pid)
  }
  for (const site of sites) {
    await site.retry(['ip', 'link', 'show', overlay.device(site, lab)])
    await overlay.configure?.(site, overlay.device(site, lab))
  }
  await sites[0]!.retry(inNamespace(lab.namespace('pod1.1'), ['ping', '-c1', '-W1', lab.endpoint('pod2.1').address]))
  for (const site of sites) {
    const [link] = await showJson<{ mtu: number }>('ip', ['link', 'show', overlay.device(site, lab)], site)
    await batch('ip', [`link set dev eth0 mtu ${link!.mtu}`], lab.endpoint(`pod${site.number}.1`))
  }
  const { stdout, stderr } = await attempt([program, '--version'])
  return {
    pids,
    about: `${name} ${firstLine(stdout + stderr)
      .split(' ')
      .at(-1)}; ${overlay.about}`,
  }
}

function siteOf(lab: Lab, index: number, signal?: AbortSignal): Site {
  const host = lab.hosts[index]!
  const file = (name: string) => `${labFiles(lab.name).directory}/${name}`
  const retry = async (argv: readonly string[]) => {
    const deadline = performance.now() + START_LIMIT_MS
    while ((await lab.exec(host.name, argv, { signal })).exitCode !== 0) {
      if (performance.now() > deadline) {
        const log = lastLine(file(`${host.name}.log`)) || 'empty'
        throw new FlanneletteError(
          'host-command',
          `\`${argv.join(' ')}\` keeps failing on ${host.name}; the log: ${log}`,
        )
      }
      await pause(POLL_MS)
    }
  }
  return { ...host, number: index + 1, other: lab.hosts[1 - index]!, file, retry }
}
