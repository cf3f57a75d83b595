// `npm run bench:part -- access`: what the access rules cost HTTP with 64 clients, on hosts that masquerade. One lab runs with and
// without its rules in turns, so that both see the same machine. The arguments select cases by a part of their name.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { formatIpv4, formatMac } from '../../dataplane/index.ts'
import { http } from '../../src/bench/applications/http.ts'
import { CONTESTANTS, type Contestant, openInLab } from '../../src/bench/contestants.ts'
import { run } from '../../src/host/command.ts'
import { addSbinToPath } from '../../src/host/search-path.ts'
import { readStatus } from '../../src/learn/lab/daemon-process.ts'
import { labFiles } from '../../src/learn/lab/lab-state.ts'
import { makeLease } from '../../src/model/lease/flannel-json.ts'
import { formatLeaseFile } from '../../src/model/lease/lease-file.ts'
import { ratioText } from '../trace/busy-lab.ts'

const LAB = 'benchaccess'
const SETTING = { underlay: 'wire', family: 'ipv4', mtuBytes: 1500 } as const
const LOAD = { fileBytes: 1000, connections: 64, keepAlive: true }
/** The cost is smaller than the noise of a round, so there are many short ones. */
const ROUNDS = 31
const SECONDS = 1
/** Keeps the work that a change of the rules causes out of the round. */
const SETTLE_MS = 300
/** The daemons must not restore the rules while they are off. */
const FLAGS = ['--iptables-resync=86400', '--peer-keepalive=0']

interface Case {
  readonly contestant: 'ours' | 'kernel' | 'host-gw'
  readonly program: 'nft' | 'iptables'
}

const CASES: Readonly<Record<string, Case>> = {
  'userspace, nft': { contestant: 'ours', program: 'nft' },
  'kernel, nft': { contestant: 'kernel', program: 'nft' },
  'host-gw, nft': { contestant: 'host-gw', program: 'nft' },
  'kernel, iptables': { contestant: 'kernel', program: 'iptables' },
}

/** Gives each host so many peers. The added ones have small subnets in the upper half of the network, and no host. */
function addPeers(count: number, { contestant }: Case): void {
  const { backend: backendType = 'vxlan' }: Contestant = CONTESTANTS[contestant]
  for (let index = 1; index < count; index++) {
    const subnet = { address: 0x0af48000 + index * 32, length: 27 }
    const backendData = { VNI: 1, VtepMAC: formatMac(0x0a0000000000 + index) }
    const lease = makeLease(
      [subnet],
      { publicIp: 0xc6120000 + index, publicIpv6: null, backendType, backendData },
      null,
      1,
    )
    writeFileSync(join(labFiles(LAB).store, 'subnets', `${formatIpv4(subnet.address)}-27`), formatLeaseFile(lease))
  }
}

/** Resolves with a function that switches the access rules of a host off or on. */
async function switchOf(namespace: string, { program }: Case): Promise<(isOn: boolean) => Promise<unknown>> {
  if (program === 'iptables') {
    const rules = await run(['iptables-save', '-t', 'mangle'], { namespace })
    if (!rules.includes('FLANNEL-ACL')) throw new Error('iptables has no access rules')
    return (isOn) => run(['iptables-restore'], { namespace, input: isOn ? rules : '*mangle\nCOMMIT\n' })
  }
  const table = /^table ip flannel-ipv4-1\d{3}$/m.exec(await run(['nft', 'list', 'tables'], { namespace }))![0]
  const rules = await run(['nft', 'list', table], { namespace })
  return (isOn) => run(['nft', '-f', '-'], { namespace, input: `${table} {}\ndelete ${table}\n${isOn ? rules : ''}` })
}

async function measure(shape: Case, peers: number, signal: AbortSignal): Promise<string> {
  const path = await openInLab(LAB, { ...CONTESTANTS[shape.contestant], daemonArguments: FLAGS }, SETTING, signal)
  try {
    const lab = path.lab!
    // A peer of host-gw must be on the link.
    for (const namespace of lab.hostNamespaces)
      await run(['ip', 'route', 'add', '198.18.0.0/15', 'dev', 'eth0'], { namespace })
    addPeers(peers, shape)
    while (['host1', 'host2'].some((host) => readStatus(LAB, host)?.peers.length !== peers))
      await pause(500, null, { signal })
    await pause(2000, null, { signal })
    const switches = await Promise.all(lab.hostNamespaces.map((namespace) => switchOf(namespace, shape)))
    const rate = async (isOn: boolean) => {
      await Promise.all(switches.map((turn) => turn(isOn)))
      await pause(SETTLE_MS, null, { signal })
      return (await http({ ...path, lab }, SECONDS, LOAD)).requestsPerSecond!
    }
    const ratios: number[] = []
    for (let round = 0; round < ROUNDS; round++) {
      const isOnFirst = round % 2 === 0
      const first = await rate(isOnFirst)
      const second = await rate(!isOnFirst)
      ratios.push(isOnFirst ? first / second : second / first)
    }
    return ratioText(ratios)
  } finally {
    await path.close()
  }
}

/** Runs `use` as on a host whose nft finds no nf_tables, so that the daemons write their access rules with iptables. */
async function withoutNft<T>(use: () => Promise<T>): Promise<T> {
  const { PATH } = process.env
  const directory = mkdtempSync(join(tmpdir(), 'flannelette-bench-'))
  writeFileSync(join(directory, 'nft'), '#!/bin/sh\necho Protocol not supported >&2; exit 3\n', { mode: 0o755 })
  process.env.PATH = `${directory}:${PATH}`
  try {
    return await use()
  } finally {
    process.env.PATH = PATH
    rmSync(directory, { recursive: true })
  }
}

addSbinToPath()
const interruption = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => interruption.abort())
const wanted = process.argv.slice(2)
console.log('| dataplane, program | 2 peers | 500 peers |\n|---|---|---|')
for (const [name, shape] of Object.entries(CASES)) {
  if (wanted.length > 0 && !wanted.some((part) => name.includes(part))) continue
  const both = async () => [
    await measure(shape, 2, interruption.signal),
    await measure(shape, 500, interruption.signal),
  ]
  const [few, many] = await (shape.program === 'iptables' ? withoutNft(both) : both())
  console.log(`| ${name} | ${few} | ${many} |`)
}
