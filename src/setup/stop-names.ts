// Turns off flannelette-names, which the operator may have enabled. Without a node it would fail every ten seconds.
import { rmSync } from 'node:fs'
import type { Report } from './changes/report.ts'
import { Systemd } from './services/systemd.ts'

const NAMES_SERVICE = 'flannelette-names'
/** Holds the nodes of this network, and the projects that own names in it. */
const NAMES_DIRECTORY = '/var/lib/flannelette-names'

export async function stopNames(report: Report): Promise<void> {
  const systemd = new Systemd()
  if ((await systemd.isEnabled(NAMES_SERVICE)) || (await systemd.isRunning(NAMES_SERVICE))) {
    await systemd.stop(NAMES_SERVICE)
    await systemd.disable(NAMES_SERVICE)
    report.changed(`stopped and disabled ${systemd.label(NAMES_SERVICE)}`)
  }
  rmSync(NAMES_DIRECTORY, { recursive: true, force: true })
}
