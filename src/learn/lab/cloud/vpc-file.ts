// The cloud's network between commands: a file beside the lab's state. The stand-in and the lab's commands change it under
// one lock, and the router together with it.
import { writeFileAtomically } from '../../../base/atomic-file.ts'
import { readOwnFile } from '../../../base/own-file.ts'
import { jsonText } from '../../../base/text.ts'
import { type LabState, labFiles, withLabLock } from '../lab-state.ts'
import { buildRouter, updateRouter } from './router.ts'
import type { Vpc } from './vpc.ts'

/** A lab with a cloud. It always has a switch. */
export type CloudLab = Pick<LabState, 'name' | 'switchNamespace'>

const LOCK_LIMIT_MS = 30_000

export function cloudFiles(lab: string) {
  const stem = `${labFiles(lab).directory}/cloud`
  return {
    vpc: `${stem}.json`,
    lock: `${stem}.lock`,
    log: `${stem}.log`,
    /** Holds the identity of the stand-in, which writes it once it listens. */
    process: `${stem}.pid`,
  }
}

export function readVpc(lab: string): Vpc {
  return JSON.parse(readOwnFile(cloudFiles(lab).vpc))
}

/** @throws FlanneletteError `host-command` */
export async function createVpc(lab: CloudLab, vpc: Vpc): Promise<void> {
  await buildRouter(lab.switchNamespace!, vpc)
  writeVpc(lab.name, vpc)
}

/** Resolves when packets follow the change. @throws what `edit` throws; FlanneletteError `host-command`, `lab-state` */
export async function changeVpc(lab: CloudLab, edit: (vpc: Vpc) => Vpc): Promise<void> {
  const busy = 'another process is changing the routes of this lab'
  await withLabLock(cloudFiles(lab.name).lock, LOCK_LIMIT_MS, busy, async () => {
    const before = readVpc(lab.name)
    const after = edit(before)
    await updateRouter(lab.switchNamespace!, before, after)
    writeVpc(lab.name, after)
  })
}

function writeVpc(lab: string, vpc: Vpc): void {
  writeFileAtomically(cloudFiles(lab).vpc, jsonText(vpc), { mode: 0o644, durable: false })
}
