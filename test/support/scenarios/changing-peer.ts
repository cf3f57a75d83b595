// host3 of a lab as a peer that changes: its daemon is dead, the VTEP in its kernel remains, and the test changes both the
// VTEP and the lease. All changes concern one address family: its part of the lease, its address and its device.
import { readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { IP_VERSIONS } from '../../../src/base/ip-family.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { labFiles } from '../../../src/learn/lab/lab-state.ts'
import { gatewayOf, type PeerEntry } from '../lab/kernel-entries.ts'
import { ipOn, statusOf } from '../lab/lab-under-test.ts'
import type { OverlayFamily } from './overlay-family.ts'

const HOST = 'host3'

/** What a lease says in one address family. */
export function peerEntryOf(lab: Lab, host: string, { family }: OverlayFamily): PeerEntry {
  const { lease, node } = statusOf(lab, host)
  if (lease == null) throw new Error(`${host} has no lease`)
  return family === 'ipv4'
    ? { subnet: lease.subnet, mac: lease.vtepMac!, underlayAddress: lease.publicIp }
    : { subnet: lease.ipv6Subnet!, mac: node!.ipv6Device!.mac, underlayAddress: lease.publicIpv6! }
}

export class ChangingPeer implements PeerEntry {
  readonly #lab: Lab
  readonly #overlay: OverlayFamily
  /** The lease as its daemon wrote it. */
  readonly #written: Readonly<Record<string, unknown>>
  /** `10.244.3.0-24`, or the subnets of both families. */
  #key: string
  /** `10.244.3.0/24` */
  subnet: string
  mac: string
  underlayAddress: string
  /** True if its lease is in the store. */
  present = true

  constructor(lab: Lab, overlay: OverlayFamily) {
    this.#lab = lab
    this.#overlay = overlay
    const { subnet, mac, underlayAddress } = peerEntryOf(lab, HOST, overlay)
    this.subnet = subnet
    this.mac = mac
    this.underlayAddress = underlayAddress
    const own = inKey(subnet)
    this.#key = readdirSync(this.#directory).find((name) => name.split('&').includes(own)) ?? own
    this.#written = JSON.parse(readFileSync(this.#file, 'utf8').split('\n')[0]!)
  }

  /** Its overlay address, which is the gateway of its subnet. */
  get overlayAddress(): string {
    return gatewayOf(this.subnet)
  }

  /** When a device's MAC changes the kernel forgets all its neighbours. */
  changeMac(mac: string): void {
    const { family, device } = this.#overlay
    const neighbors = this.#ip(`-${IP_VERSIONS[family]}`, 'neigh', 'show', 'dev', device, 'nud', 'permanent')
    this.#ip('link', 'set', device, 'address', mac)
    for (const [, address, lladdr] of neighbors.matchAll(/^(\S+) lladdr (\S+)/gm)) {
      this.#ip('neigh', 'add', address!, 'lladdr', lladdr!, 'dev', device, 'nud', 'permanent')
    }
    this.mac = mac
    this.#publish()
  }

  /**
   * Changes the address on the underlay. The old one is deleted after the device has left it: only then the VTEP forgets, on
   * each CPU, the source address that it has cached.
   */
  changeAddress(address: string): void {
    const { device, linkLength } = this.#overlay
    this.#ip('link', 'set', device, 'type', 'vxlan', 'id', '1', 'local', address)
    this.#ip('address', 'delete', `${this.underlayAddress}/${linkLength}`, 'dev', 'eth0')
    this.#addAddress(`${address}/${linkLength}`, 'eth0')
    this.underlayAddress = address
    this.#publish()
  }

  /** Changes to another subnet of the pod network. */
  changeSubnet(subnet: string): void {
    const { device, hostLength } = this.#overlay
    this.leave()
    this.#key = this.#key.replace(inKey(this.subnet), inKey(subnet))
    this.subnet = subnet
    this.#addAddress(`${this.overlayAddress}/${hostLength}`, device)
    this.comeBack()
  }

  leave(): void {
    rmSync(this.#file)
    this.present = false
  }

  comeBack(): void {
    this.present = true
    this.#publish()
  }

  get #directory(): string {
    return `${labFiles(this.#lab.name).store}/subnets`
  }

  get #file(): string {
    return `${this.#directory}/${this.#key}`
  }

  /** Replaces the file atomically, as every writer of the store does; a name that starts with a dot is not a key. */
  #publish(): void {
    const data = { VNI: 1, VtepMAC: this.mac }
    const changed =
      this.#overlay.family === 'ipv4'
        ? { PublicIP: this.underlayAddress, BackendData: data }
        : { PublicIPv6: this.underlayAddress, BackendV6Data: data }
    const draft = `${this.#directory}/.draft`
    writeFileSync(draft, `${JSON.stringify({ ...this.#written, ...changed })}\n`)
    renameSync(draft, this.#file)
  }

  #addAddress(address: string, device: string): void {
    this.#ip('address', 'add', address, 'dev', device, ...(address.includes(':') ? ['nodad'] : []))
  }

  #ip(...args: string[]): string {
    return ipOn(this.#lab, HOST, ...args)
  }
}

/** A subnet as it is written in keys of the store. */
function inKey(subnet: string): string {
  return subnet.replace('/', '-')
}
