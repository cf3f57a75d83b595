// Undoes one recorded change. A change is recorded before it is made, so each case also works if it was not made.
import { existsSync, rmSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { removeEmptyDirectory } from '../../base/directories.ts'
import { FORWARDING_FILE } from '../../host/own-forwarding.ts'
import { NAMES_UNIT } from '../../names/name-files.ts'
import type { ServiceManager } from '../services/service.ts'
import { Systemd } from '../services/systemd.ts'
import { removeSandboxFiles, UNIT_DIRECTORY } from '../services/units.ts'
import type { SetupTools } from '../setup-tools.ts'
import { restoreFile } from './files.ts'
import { bridgesThatNeed, restoreDockerPolicy, restoreSettings } from './forwarding.ts'
import { NodeOptions, type ReadUnitStart } from './node-options.ts'
import { removeNode } from './node-removal.ts'
import { restoreBlock } from './options-block.ts'
import type { HostChange } from './record.ts'
import type { Report } from './report.ts'

interface UndoContext extends SetupTools {
  readonly services: ServiceManager
  readonly report: Report
  readonly readUnitStart: ReadUnitStart
  /** True if the store goes too, with the lease in it. Default: false. */
  readonly deletesStore?: boolean
  /** True for `leave`, before which other programs may have come to rely on forwarding. Default: false. */
  readonly isLeaving?: boolean
}

export async function undoChange(change: HostChange, context: UndoContext): Promise<void> {
  const { services, report, readUnitStart, deletesStore = false, isLeaving = false } = context
  const { target } = change
  switch (change.kind) {
    case 'started': {
      const wasRunning = await services.isRunning(target)
      await services.stop(target)
      if (services instanceof Systemd && removeSandboxFiles(services.label(target))) await services.reload()
      if (wasRunning) report.changed(`stopped ${services.label(target)}`)
      return
    }
    case 'enabled':
      // `leave` disables some services before it removes the networks.
      if (target === NAMES_UNIT && !(await new Systemd().isEnabled(target))) return
      await new Systemd().disable(target)
      return report.changed(`disabled ${services.label(target)}`)
    case 'node':
      return removeNode(
        new NodeOptions(readUnitStart).run,
        { netfilter: change.netfilter, deletesStore, isLeaving },
        context,
      )
    case 'setting': {
      const bridges = isLeaving ? await bridgesThatNeed(change) : []
      if (bridges.length > 0) {
        return report.note(`kept ${target} until the next boot: ${bridges.join(', ')} may need forwarding`)
      }
      await restoreSettings(change)
      return report.changed(`restored ${target}`)
    }
    case 'block':
      for (const sentence of restoreBlock(change)) report.warn(sentence)
      return report.changed(`${existsSync(target) ? 'restored' : 'removed'} ${target}`)
    case 'file':
      if (target === FORWARDING_FILE && isLeaving) await restoreDockerPolicy(report.changed)
      // A unit that another one has started would otherwise run on without its file.
      if (dirname(target) === UNIT_DIRECTORY && target.endsWith('.service') && change.previous === null) {
        await new Systemd().stop(basename(target, '.service'))
      }
      restoreFile(change)
      if (dirname(target) === UNIT_DIRECTORY) {
        removeSandboxFiles(target)
        await new Systemd().reload()
      }
      return report.changed(`${change.previous === null ? 'removed' : 'restored'} ${target}`)
    case 'directory':
      return void removeEmptyDirectory(target)
    case 'store':
      if (!existsSync(target)) return
      rmSync(target, { recursive: true })
      return report.changed(`deleted the store in ${target}`)
  }
}
