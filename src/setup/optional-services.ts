// Turns off the services that the operator may have enabled beside the daemon. Without a node they would keep failing or waiting.
import { rmSync } from 'node:fs'
import { NAMES_DIRECTORY, NAMES_UNIT } from '../model/names/name-files.ts'
import type { Report } from './changes/report.ts'
import { Systemd } from './services/systemd.ts'

const OPTIONAL_SERVICES = [NAMES_UNIT, 'flannelette-multicast']

export async function stopOptionalServices(report: Report): Promise<void> {
  const systemd = new Systemd()
  for (const service of OPTIONAL_SERVICES) {
    if (!(await systemd.isEnabled(service)) && !(await systemd.isRunning(service))) continue
    await systemd.stop(service)
    await systemd.disable(service)
    report.changed(`stopped and disabled ${systemd.label(service)}`)
  }
  // It holds the nodes of this network, and the projects that own names in it.
  rmSync(NAMES_DIRECTORY, { recursive: true, force: true })
}
