// What the benchmark must know of another userspace overlay to run it on the two hosts of a lab, and the overlays that need
// few steps. Open vSwitch is in ovs.ts.

import { readFileSync, writeFileSync } from 'node:fs'
import { run } from '../../host/command.ts'
import { batch } from '../../host/ip.ts'
import { startInNamespace } from '../../learn/lab/daemon-process.ts'
import type { Lab } from '../../learn/lab/lab.ts'
import { hostFiles, type LabHost } from '../../learn/lab/lab-state.ts'
import { networkConfigJson, planLab, UNDERLAY_INTERFACE } from '../../learn/lab/plan.ts'

export interface PeerSite extends LabHost {
  /** 1 or 2. */
  readonly number: number
  readonly other: LabHost
  /** Returns the path of a file that is removed with the lab. */
  file(name: string): string
  /** Runs a program on this host until it succeeds. */
  retry(argv: readonly string[]): Promise<void>
}

export interface PeerOverlay {
  readonly about: string
  /** The program that forwards, unless the operator names another. */
  readonly program: string
  /** Programs besides the overlay itself. */
  readonly needs: readonly string[]
  device(site: PeerSite, lab: Lab): string
  /** Variables for the program, as `NAME=VALUE`. */
  environment?(site: PeerSite): string[]
  /** Runs for host1, then for host2, and returns the arguments of the program. */
  prepare(site: PeerSite, lab: Lab): Promise<string[]>
  /** Runs when the device exists. */
  configure?(site: PeerSite, device: string): Promise<void>
}

/** UDP port of the overlays that have no usual one. */
const PEER_PORT = 4242
/** What wg-quick subtracts from the MTU; it is enough for Nebula as well. */
const ENCRYPTION_OVERHEAD_BYTES = 80

/** `10.245.0.1` for host1: the address of a host inside an overlay that needs one. */
export function transitAddress(number: number): string {
  return `10.245.0.${number}`
}

/** Nebula as a peer of the benchmark: a CA, and a certificate and a static address for each host. */
export const NEBULA: PeerOverlay = {
  program: 'nebula',
  about: 'encrypts with AES-GCM',
  needs: ['nebula-cert'],
  device: () => 'nebula1',
  async prepare({ name, number, subnet, mtuBytes, other, file }) {
    const pair = (flag: string, owner: string) => [
      `-${flag}-crt=${file(`${owner}.crt`)}`,
      `-${flag}-key=${file(`${owner}.key`)}`,
    ]
    if (number === 1) await run(['nebula-cert', 'ca', '-name=bench', ...pair('out', 'ca')])
    const claims = [`-name=${name}`, `-ip=${transitAddress(number)}/24`, `-subnets=${subnet}`]
    await run(['nebula-cert', 'sign', ...claims, ...pair('ca', 'ca'), ...pair('out', name)])
    const via = transitAddress(3 - number)
    const mtu = mtuBytes - ENCRYPTION_OVERHEAD_BYTES
    const any = [{ port: 'any', proto: 'any', host: 'any', local_cidr: '0.0.0.0/0' }]
    const config = {
      pki: { ca: file('ca.crt'), cert: file(`${name}.crt`), key: file(`${name}.key`) },
      static_host_map: { [via]: [`${other.underlayAddress}:${PEER_PORT}`] },
      // The buffer sizes are those that Nebula's example suggests. Releases without offloads ignore their two settings.
      listen: { host: '0.0.0.0', port: PEER_PORT, read_buffer: 10 << 20, write_buffer: 10 << 20, udp_offloads: true },
      tun: { dev: 'nebula1', mtu, use_offloads: true, unsafe_routes: [{ route: other.subnet, via, mtu }] },
      firewall: { inbound: any, outbound: any },
    }
    writeFileSync(file(`${name}.yml`), JSON.stringify(config))
    return ['-config', file(`${name}.yml`)]
  },
}

/** wireguard-go as a peer of the benchmark, set up by `wg` and `ip` as an operator would. */
export const WIREGUARD_GO: PeerOverlay = {
  program: 'wireguard-go',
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
    const peer = ['peer', key.trim(), 'endpoint', `${other.underlayAddress}:${PEER_PORT}`, 'allowed-ips', other.subnet]
    await retry(['wg', 'set', device, 'listen-port', String(PEER_PORT), 'private-key', file(`${name}.key`), ...peer])
    const commands = [
      `link set dev ${device} mtu ${mtuBytes - ENCRYPTION_OVERHEAD_BYTES} up`,
      `route add ${other.subnet} dev ${device}`,
    ]
    await batch('ip', commands, { namespace })
  },
}

/** flanneld with its backend `udp` as a peer of the benchmark, with an etcd on host1. */
export const FLANNELD: PeerOverlay = {
  program: 'flanneld',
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
