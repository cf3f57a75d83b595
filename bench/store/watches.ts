// The time from the write of a lease until the last watching node has it: through the gate, and at the local port of the same etcd.
// Each node has its own connection. The two groups of nodes watch different keys, and take turns.
import { createPublicKey } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { type ConnectionOptions, createSecureContext, type SecureContext, type TLSSocket } from 'node:tls'
import { systemClock } from '../../src/base/clock.ts'
import { retrying } from '../../src/base/poll.ts'
import { mapConcurrently } from '../../src/base/serial-queue.ts'
import { encode } from '../../src/gate/grpc.ts'
import { WATCH } from '../../src/gate/rights.ts'
import { NETWORK_PREFIX, withEtcd } from '../../src/setup/etcd/client.ts'
import { localPort, readStoreRecord } from '../../src/setup/etcd/layout.ts'
import { admitterOfRoot } from '../../src/setup/hosts/own-login.ts'
import { hostCertificate, serialFor } from '../../src/setup/logins/authorities.ts'
import { newKey } from '../../src/setup/logins/certificates.ts'
import { rootOptions } from '../../src/setup/logins/root-login.ts'
import { GateProcess } from '../../src/setup/members/gate-process.ts'
import { ETCD_START_MS } from '../../src/setup/members/prepare.ts'
import { requireGate } from '../../src/setup/members/provision.ts'
import { median } from '../median.ts'
import { ROUNDS, summary } from '../rounds.ts'
import { readUsage } from '../usage.ts'
import { withNewStore } from './new-store.ts'
import { openWatch } from './watcher.ts'

const CHANGES_OF_ROUND = 20
const PAUSE_MS = 50

type Put = (key: string, value: string) => Promise<unknown>

/** Nodes that watch the keys of one folder of the network. */
class Group {
  readonly #prefix: string
  readonly #sockets: TLSSocket[] = []
  #changes = 0
  #awaited = { address: Buffer.alloc(0), nodes: 0, resolve: () => {} }

  constructor(folder: string) {
    this.#prefix = `${NETWORK_PREFIX}/${folder}`
  }

  /** Watches as a daemon does that has listed the leases at that revision. @param token of a login at etcd */
  async connect(port: number, contexts: readonly SecureContext[], token: string, revision: number): Promise<void> {
    const range = { key: Buffer.from(`${this.#prefix}/`), range_end: Buffer.from(`${this.#prefix}0`) }
    const message = encode('WatchRequest', {
      create_request: { ...range, start_revision: revision, progress_notify: true },
    })
    const request = { ':method': 'POST', ':scheme': 'https', ':path': WATCH, ':authority': 'store' }
    const headers = {
      ...request,
      'content-type': 'application/grpc',
      te: 'trailers',
      token,
      hasleader: 'true',
      'user-agent': 'flannelette/bench',
    }
    await mapConcurrently(contexts, 8, async (secureContext) => {
      const target: ConnectionOptions = { host: '127.0.0.1', port, secureContext }
      this.#sockets.push(await openWatch(target, headers, message, (bytes) => this.#receive(bytes)))
    })
  }

  #receive(bytes: Buffer): void {
    const awaited = this.#awaited
    if (bytes.includes(awaited.address) && --awaited.nodes === 0) awaited.resolve()
  }

  /** Resolves with the milliseconds until all nodes have the change. */
  async change(put: Put): Promise<number> {
    const address = `"192.0.2.${++this.#changes}"`
    const backend = '"BackendType":"vxlan","BackendData":{"VNI":1,"VtepMAC":"02:00:00:00:00:01"}'
    const arrived = new Promise<void>((resolve) => {
      this.#awaited = { address: Buffer.from(address), nodes: this.#sockets.length, resolve }
    })
    const startMs = performance.now()
    await Promise.all([
      arrived,
      put(`${this.#prefix}/10.1.1.0-24`, `{"PublicIP":${address},"PublicIPv6":null,${backend}}`),
    ])
    return performance.now() - startMs
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy()
  }
}

export function measureWatches(nodes: number): Promise<void> {
  return withNewStore(async (directory) => {
    const ending = new AbortController()
    const answer = async () => ({ status: 200, body: '' })
    const owner = { directory, restartEtcd: async () => {}, answer, log: console.error, signal: ending.signal }
    const gate = new GateProcess(owner)
    const ended = gate.run()
    const groups = { gated: new Group('subnets'), direct: new Group('names') }
    try {
      await retrying({ clock: systemClock() }, ETCD_START_MS, () => requireGate(directory))
      await connectNodes(directory, nodes, gate, groups)
      await withEtcd(rootOptions(directory), (etcd) =>
        compare(groups, nodes, (key, value) => etcd.put(key).value(value).exec()),
      )
    } finally {
      for (const group of Object.values(groups)) group.close()
      ending.abort()
      await ended
    }
  })
}

type Groups = Record<'gated' | 'direct', Group>

/** The nodes share the user of one host, which etcd checks only when a watch is created. */
async function connectNodes(directory: string, nodes: number, gate: GateProcess, groups: Groups): Promise<void> {
  const record = readStoreRecord(directory)
  const root = rootOptions(directory)
  const key = newKey()
  const host = await admitterOfRoot(directory).admit({ name: 'bench', subnets: [], replaces: false }, key)
  const login = { name: host.username, password: host.password }
  const { token } = await withEtcd(root, ({ auth }) => auth.authenticate(login))
  const revision = Number((await withEtcd(root, ({ kv }) => kv.range({ key: Buffer.from('/') }))).header.revision)
  const serials = Array.from({ length: nodes }, (_, index) => serialFor(`node ${index}`))
  gate.sendRoster(serials.map((serial) => [serial, { user: host.username, leaseKeys: [], nameKeys: [] }]))
  const certificates = serials.map((serial) => hostCertificate(record, createPublicKey(key), serial))
  const ofHosts = certificates.map((cert) => createSecureContext({ ca: host.caPem, cert, key }))
  await groups.gated.connect(record.port, ofHosts, token, revision)
  // Only the certificate of a member opens the local port.
  await groups.direct.connect(
    localPort(record.port),
    Array(nodes).fill(createSecureContext(root.shortcut!.pem)),
    token,
    revision,
  )
}

async function compare(groups: Groups, nodes: number, put: Put): Promise<void> {
  const rounds: Record<keyof Groups, Round[]> = { gated: [], direct: [] }
  // V8 compiles the hot functions meanwhile.
  for (const group of Object.values(groups)) await runRound(group, put)
  for (let round = 0; round < ROUNDS; round++) {
    rounds.gated.push(await runRound(groups.gated, put))
    rounds.direct.push(await runRound(groups.direct, put))
  }
  for (const [name, results] of Object.entries(rounds)) {
    const cpu = PROCESSES.map((process, index) => `${process} ${median(results.map(({ cpuMs }) => cpuMs[index]!))}`)
    console.log(`${name}: ms until ${nodes} nodes have a change: ${summary(results.map(({ ms }) => ms))}`)
    console.log(`${name}: ms of CPU time for a change: ${cpu.join(', ')}`)
  }
  console.log(`gated ÷ direct: ${summary(rounds.gated.map(({ ms }, round) => ms / rounds.direct[round]!.ms))}`)
}

const PROCESSES = ['etcd', 'gate', 'nodes']

interface Round {
  readonly ms: number
  /** For one change, in the order of `PROCESSES`. */
  readonly cpuMs: readonly number[]
}

async function runRound(group: Group, put: Put): Promise<Round> {
  const children = readFileSync(`/proc/self/task/${process.pid}/children`, 'utf8').trim().split(' ').map(Number)
  const readCpuMs = (): number[] => [...children, process.pid].map((pid) => readUsage(pid).cpuMs)
  const before = readCpuMs()
  const times: number[] = []
  for (let change = 0; change < CHANGES_OF_ROUND; change++) {
    times.push(await group.change(put))
    await pause(PAUSE_MS)
  }
  return { ms: median(times), cpuMs: readCpuMs().map((ms, index) => (ms - before[index]!) / CHANGES_OF_ROUND) }
}
