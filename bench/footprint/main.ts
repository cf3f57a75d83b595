// `npm run bench:part -- footprint`: the memory of a daemon, in labs of two hosts. With `--hosts`, idle-hosts.ts runs instead.
import { writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { EXIT } from '../../src/base/errors.ts'
import { addSbinToPath } from '../../src/host/search-path.ts'
import { Lab } from '../../src/learn/lab/lab.ts'
import { labFiles } from '../../src/learn/lab/lab-state.ts'
import type { LabOptions } from '../../src/learn/lab/plan.ts'
import { memoryMiB } from '../memory.ts'

const NAME = 'footprint'
/** With the other host, 250 peers: nearly all subnets of a /16. */
const MORE_PEERS = 249
/** V8 returns the memory of the start within this time. */
const SETTLE_MS = 30_000

const SETUPS: Readonly<Record<string, Partial<LabOptions>>> = {
  userspace: {},
  '`--workers 2`': { daemonArguments: ['--workers=2'] },
  '`--dataplane kernel`': { kernel: ['host1', 'host2'] },
}

function memory(lab: Lab, field: 'VmRSS' | 'VmHWM'): string {
  return `${Math.round(memoryMiB(lab.host('host1').daemonPid!, field))} MiB`
}

async function addPeers(lab: Lab): Promise<void> {
  for (let number = 3; number < 3 + MORE_PEERS; number++) {
    const VtepMAC = `02:00:00:00:00:${number.toString(16).padStart(2, '0')}`
    const lease = { PublicIP: `198.51.100.${number}`, BackendType: 'vxlan', BackendData: { VNI: 1, VtepMAC } }
    writeFileSync(`${labFiles(NAME).store}/subnets/10.244.${number}.0-24`, JSON.stringify(lease))
  }
  await pause(SETTLE_MS)
  if (lab.host('host1').status?.peers.length !== MORE_PEERS + 1) throw new Error('the daemon has not added all peers')
}

async function peakUnderLoad(lab: Lab): Promise<string> {
  await lab.iperf('pod1.1', 'pod2.1', { streams: 8, seconds: 5 })
  await lab.iperf('pod2.1', 'pod1.1', { streams: 8, seconds: 5 })
  return memory(lab, 'VmHWM')
}

async function measure(options: Partial<LabOptions>): Promise<string[]> {
  const lab = await Lab.up({ name: NAME, hosts: 2, pods: 1, ...options })
  try {
    await pause(SETTLE_MS)
    const idle = memory(lab, 'VmRSS')
    const peak = await peakUnderLoad(lab)
    await addPeers(lab)
    return [idle, peak, await peakUnderLoad(lab)]
  } finally {
    await lab.down()
  }
}

addSbinToPath()
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void Lab.down(NAME).finally(() => process.exit(EXIT.interrupted)))
}
console.log(`| daemon | idle, 1 peer | peak, 1 peer | peak, ${MORE_PEERS + 1} peers |`)
console.log('|---|---|---|---|')
for (const [name, options] of Object.entries(SETUPS))
  console.log(`| ${[name, ...(await measure(options))].join(' | ')} |`)
