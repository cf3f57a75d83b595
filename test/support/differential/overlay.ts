// Gives the hosts of a network their tunnel: daemons, or plain VTEPs of the kernel without code of ours.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { execIn } from '../host/own-namespace.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { CONFIG, type RunningDaemon, writeConfig } from '../lab/daemon-under-test.ts'
import { makePlainVtep, type PlainPeer, setPlainPeer } from '../lab/plain-vtep.ts'
import { type Family, IPV4, IPV6, IPV6_NETWORK, PUBLIC_SITE } from './addresses.ts'
import { startDaemonAt } from './daemons.ts'
import type { HostTraits } from './hosts.ts'
import type { Network, Site } from './network.ts'

export type Dataplane = 'kernel' | 'userspace'

/** A node as its peers know it. */
interface Peer {
  readonly number: number
  /** The site of its public address. */
  readonly site: number
  readonly isDead?: boolean
  readonly daemon?: RunningDaemon | undefined
}

export async function startOverlay(
  network: Network,
  dataplane: Dataplane,
  traits: HostTraits,
  hasNat = false,
): Promise<void> {
  const { client, server, families } = network
  const dead = (traits.deadPeers ?? []).map((number) => ({ number, site: client.number, isDead: true }))
  if (dataplane === 'userspace') await startDaemons(network, traits, dead, hasNat)
  const clientAsPeer = { ...client, site: hasNat ? PUBLIC_SITE : client.number }
  for (const family of families) {
    if (client.daemon === undefined) makeVtep(client, family, [{ ...server, site: server.number }, ...dead])
    if (server.daemon === undefined) makeVtep(server, family, [clientAsPeer])
  }
}

async function startDaemons(
  network: Network,
  traits: HostTraits,
  dead: readonly Peer[],
  hasNat: boolean,
): Promise<void> {
  const { client, server, families } = network
  const store = temporaryDirectory()
  mkdirSync(join(store, 'subnets'))
  writeConfig(store, traits.hasIpv6 ? { ...CONFIG, EnableIPv6: true, IPv6Network: IPV6_NETWORK } : CONFIG)
  for (const peer of dead) writeLease(store, peer, traits)
  if (traits.hasKernelPeer) writeLease(store, { ...server, site: server.number }, traits)
  else startDaemonAt(server, store, traits, [])
  const natFlags = families.flatMap((family) => [family.publicAddressFlag, family.underlay(PUBLIC_SITE, client.number)])
  startDaemonAt(client, store, traits, hasNat ? natFlags : [])

  for (const { daemon, number } of network.sites) {
    if (daemon === undefined) continue
    await daemon.ready(1 + dead.length)
    expect(daemon.status).toMatchObject({ dataplane: 'userspace', node: { overlayAddress: IPV4.overlay(number, 0) } })
  }
  if (traits.userWmemMax) {
    // The kernel doubles the size that it grants.
    expect(execIn(client.host, 'ss', '-uanm'), 'the imitation of wmem_max').toContain(`tb${2 * traits.userWmemMax},`)
  }
}

function makeVtep({ number, host }: Site, family: Family, peers: readonly Peer[]): void {
  const vtep = {
    ...entriesOf({ number, site: number }, family),
    namespace: host,
    device: family.device,
    mtu: family.mtu,
  }
  makePlainVtep(vtep)
  for (const peer of peers) setPlainPeer(vtep, entriesOf(peer, family))
}

function entriesOf({ number, site, isDead, daemon }: Peer, family: Family): PlainPeer {
  const node = daemon?.status?.node
  const device = family === IPV4 ? node : node?.ipv6Device
  // A dead peer had the userspace dataplane, which a daemon tells by the MAC.
  const firstByte = isDead ? 'fa' : '02'
  const overlayAddress = family.overlay(number, 0)
  return {
    subnet: `${overlayAddress}/${family.prefixLength}`,
    overlayAddress,
    mac: device?.mac ?? `${firstByte}:00:00:00:${family.prefixLength}:${String(number).padStart(2, '0')}`,
    underlayAddress: family.underlay(site, number),
  }
}

function writeLease(store: string, peer: Peer, { hasIpv6 }: HostTraits): void {
  const ipv4 = entriesOf(peer, IPV4)
  const ipv6 = entriesOf(peer, IPV6)
  const key = hasIpv6 ? `${ipv4.subnet}&${ipv6.subnet}` : ipv4.subnet
  const lease = {
    PublicIP: ipv4.underlayAddress,
    BackendType: 'vxlan',
    BackendData: { VNI: 1, VtepMAC: ipv4.mac },
    ...(hasIpv6 ? { PublicIPv6: ipv6.underlayAddress, BackendV6Data: { VNI: 1, VtepMAC: ipv6.mac } } : {}),
  }
  writeFileSync(join(store, 'subnets', key.replaceAll('/', '-')), JSON.stringify(lease))
}
