// A host whose kernel has no vxlan: a daemon in a guest, a kernel VTEP outside, traffic between the two. For test/netns and
// test/guests. The VTEP outside is made with `ip` and `bridge`, and the test writes its lease: no code of ours runs there.
import { afterAll, afterEach, beforeAll, expect, onTestFinished, vi } from 'vitest'
import type { DaemonStatus } from '../../../src/model/status/daemon-status.ts'
import { flannelValue, PREFIX, plainPeerOf } from '../etcd/etcd-network.ts'
import { EtcdServer } from '../etcd/etcd-server.ts'
import { CONFIG, daemonArguments } from '../lab/daemon-under-test.ts'
import { makePlainVtep, setPlainPeer } from '../lab/plain-vtep.ts'
import { expectDigests, TRANSFER_PROGRAM } from '../lab/transfer.ts'
import { guestObstacle } from './guest.ts'
import { bootLinkedGuest, type LinkedGuest, OUTSIDE, UNDERLAY_DEVICE } from './linked-guest.ts'
import { GUEST_LIMIT_MS } from './machine-process.ts'
import { mustRunIn, type Place, type RunningProgram, runIn } from './place.ts'

export const OUTSIDE_OVERLAY = '10.244.1.0'
const OUTSIDE_MAC = '02:00:00:00:00:01'
const OUTSIDE_LEASE = flannelValue(OUTSIDE, OUTSIDE_MAC)
/** In the guest's memory. */
const STORE = '/run/store'
export const STATE = '/run/state'
export const SUBNET_FILE = '/run/subnet.env'
const STATUS = `${STATE}/status.json`
/** More than the limits of boot and start together, so that either can fail and clean up. */
const HOOK_LIMIT_MS = 3 * GUEST_LIMIT_MS
const PORT = 7000

export interface GuestHost {
  readonly guest: LinkedGuest
  readonly daemon: RunningProgram
  /** The daemon's etcd; `null` with the file store. */
  readonly etcd: EtcdServer | null
  /** The guest's overlay address. */
  readonly overlay: string
}

/**
 * Boots the guest and starts its daemon before the tests around the call; `null` where no guest can be booted. The store is
 * a directory in the guest or an etcd outside; `more` are arguments of the daemon.
 */
export function guestHost(store: 'file' | 'etcd' = 'file', more: readonly string[] = []): () => GuestHost | null {
  let host: GuestHost | null = null
  let guest: LinkedGuest | null = null
  let etcd: EtcdServer | null = null
  beforeAll(async () => {
    if (guestObstacle() !== null) return
    guest = await bootLinkedGuest()
    if (store === 'etcd') etcd = await etcdOutside(guest)
    host = await startHost(guest, etcd, more)
  }, HOOK_LIMIT_MS)
  afterAll(async () => {
    await etcd?.stop()
    await guest?.stop()
  })
  afterEach((context) => {
    if (context.task.result?.state !== 'fail') return
    console.log(guest?.console, host?.daemon.output.stderr.split('\n').slice(-12).join('\n'))
  })
  return () => host
}

async function startHost(guest: LinkedGuest, etcd: EtcdServer | null, more: readonly string[]): Promise<GuestHost> {
  if (etcd === null) await prepareStore(guest)
  const daemon = await startDaemonIn(guest, 'eth0', [...(etcd === null ? [] : ['--etcd-endpoints', etcd.url]), ...more])
  const peer = plainPeerOf((await statusIn(guest))!)
  const vtep = {
    namespace: guest.namespace,
    underlayDevice: UNDERLAY_DEVICE,
    underlayAddress: OUTSIDE,
    overlayAddress: OUTSIDE_OVERLAY,
    mac: OUTSIDE_MAC,
  }
  makePlainVtep(vtep)
  setPlainPeer(vtep, peer)
  return { guest, daemon, etcd, overlay: peer.overlayAddress }
}

/** Starts a daemon with that underlay interface on the state of the previous one, and waits until it forwards. */
export async function startDaemonIn(
  guest: LinkedGuest,
  underlay: string,
  more: readonly string[] = [],
): Promise<RunningProgram> {
  await mustRunIn(guest, ['rm', '-f', STATUS])
  const files = { store: STORE, stateDirectory: STATE, subnetFile: SUBNET_FILE }
  const daemon = guest.start(daemonArguments(files, ['--iface', underlay, '--log-format', 'json', ...more]))
  const isReady = async () => {
    if (daemon.output.exitCode !== null) throw new Error(`the daemon ended: ${(await daemon.ended).stderr}`)
    // Each look at the status starts a process in the guest, which takes the CPU from the daemon.
    if (!daemon.output.stderr.includes('"event":"ready"')) return false
    const status = await statusIn(guest)
    return status?.state === 'ready' && status.peers.length === 1
  }
  try {
    await vi.waitUntil(isReady, { timeout: GUEST_LIMIT_MS, interval: 200 })
  } catch (error) {
    // In a hook no failing test would print this.
    throw new Error(`not ready: ${JSON.stringify(await statusIn(guest))}\n${daemon.output.stderr}`, { cause: error })
  }
  return daemon
}

/** Writes config and the lease of the VTEP outside into a store in the guest. */
async function prepareStore(guest: LinkedGuest): Promise<void> {
  const script = `mkdir -p ${STORE}/subnets && cd ${STORE} && printf %s "$1" >config && printf %s "$2" >subnets/10.244.1.0-24`
  await mustRunIn(guest, ['bash', '-c', script, 'prepare', JSON.stringify(CONFIG), OUTSIDE_LEASE])
}

/** An etcd on the guest's underlay with the same content. */
async function etcdOutside(guest: LinkedGuest): Promise<EtcdServer> {
  const { namespace } = guest
  const etcd = await EtcdServer.start({ namespace, address: OUTSIDE, clientPort: 2379, peerPort: 2380 })
  etcd.ctl('put', `${PREFIX}/config`, JSON.stringify(CONFIG))
  etcd.ctl('put', `${PREFIX}/subnets/10.244.1.0-24`, OUTSIDE_LEASE)
  return etcd
}

/** Release of the guest's kernel. */
export async function releaseOf(guest: LinkedGuest): Promise<string> {
  return (await mustRunIn(guest, ['uname', '-r'])).trim()
}

/** The daemon's status; `null` while there is none. */
export async function statusIn(guest: LinkedGuest): Promise<DaemonStatus | null> {
  const { exitCode, stdout } = await runIn(guest, ['cat', STATUS])
  return exitCode === 0 ? (JSON.parse(stdout) as DaemonStatus) : null
}

/** The features that the daemon found at its start: the fields of its log record. */
export function foundFeatures(daemon: RunningProgram): Readonly<Record<string, unknown>> {
  const line = daemon.output.stderr.split('\n').find((text) => text.includes('"dataplane-started"'))
  return line === undefined ? {} : (JSON.parse(line) as Record<string, unknown>)
}

/** Sends so many MiB to an address of `to`, checks the SHA-256 on arrival, and returns MiB per second. */
export async function expectIntact(from: Place, to: Place, address: string, mebibytes: number): Promise<number> {
  const receiver = to.start([process.execPath, TRANSFER_PROGRAM, 'receive', String(PORT)])
  const listening = () => receiver.output.stdout !== '' || receiver.output.exitCode !== null
  await vi.waitUntil(listening, { timeout: GUEST_LIMIT_MS, interval: 20 })
  const start = performance.now()
  const sender = from.start([process.execPath, TRANSFER_PROGRAM, 'send', address, String(PORT), String(mebibytes), '0'])
  onTestFinished(() => {
    for (const program of [receiver, sender]) program.kill()
  })
  const [sent, received] = await Promise.all([sender.ended, receiver.ended])
  const seconds = (performance.now() - start) / 1000
  expect(sent.stderr + received.stderr).toBe('')
  const [sentDigest, receivedDigest] = [sent, received].map(({ stdout }) => stdout.trimEnd().split('\n').at(-1))
  expectDigests(sentDigest, receivedDigest, mebibytes)
  return mebibytes / seconds
}
