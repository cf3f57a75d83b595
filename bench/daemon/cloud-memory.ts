// Resident memory of a daemon with a cloud backend, above that of one with `alloc`, in the same rounds.

import { writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { LAB_BACKEND_ROWS, LAB_BACKENDS } from '../../src/lab/backends.ts'
import { Lab } from '../../src/lab/lab.ts'
import { labFiles } from '../../src/lab/lab-state.ts'
import { memoryMiB } from '../memory.ts'
import { LAB_NAME, ROUNDS, summary } from './rounds.ts'

const CLOUDS = LAB_BACKENDS.filter((type) => LAB_BACKEND_ROWS[type].carrier === 'cloud')
/** Several checks of a lab's cloud routes, and the time in which V8 compacts the heap of the start. */
const SETTLE_MS = 20_000

export const CLOUD_LABS: readonly string[] = CLOUDS.map((backend) => `${LAB_NAME}${backend[0]}`)

/** A lab has no `alloc`, which connects no pods, so its config is replaced. */
async function labWithAlloc(): Promise<Lab> {
  const lab = await Lab.up({ name: LAB_NAME, hosts: 1, pods: 1, backend: 'host-gw' })
  const config = { Network: '10.244.0.0/16', Backend: { Type: 'alloc' } }
  writeFileSync(`${labFiles(LAB_NAME).store}/config`, JSON.stringify(config))
  return lab
}

async function afterRestart(lab: Lab): Promise<number> {
  await lab.stopAndStart('host1')
  await pause(SETTLE_MS)
  return memoryMiB(lab.host('host1').daemonPid!, 'VmRSS')
}

export async function measureCloudMemory(): Promise<string> {
  try {
    const labs = [await labWithAlloc()]
    for (const [index, backend] of CLOUDS.entries()) {
      labs.push(await Lab.up({ name: CLOUD_LABS[index]!, hosts: 2, pods: 1, backend }))
    }
    const rounds: number[][] = []
    while (rounds.length < ROUNDS) rounds.push(await Promise.all(labs.map(afterRestart)))
    const above = CLOUDS.map((name, index) => `${name} ${summary(rounds.map((mib) => mib[index + 1]! - mib[0]!))}`)
    return `resident MiB: alloc ${summary(rounds.map((mib) => mib[0]!))}; above that: ${above.join(', ')}`
  } finally {
    for (const name of [LAB_NAME, ...CLOUD_LABS]) await Lab.down(name)
  }
}
