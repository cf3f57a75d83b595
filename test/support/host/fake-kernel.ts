// The kernel as backends see it, for unit tests: addresses, the VXLAN device and its tables; and two peers.
import { onTestFinished, vi } from 'vitest'
import { formatAddress } from '../../../dataplane/index.ts'
import * as kernelTables from '../../../src/daemon/backend/kernel/kernel-tables.ts'
import * as vtepDevice from '../../../src/daemon/backend/kernel/vtep-device.ts'
import type { PresentRows } from '../../../src/daemon/backend/kernel/vtep-plan.ts'
import * as interfaces from '../../../src/host/interface.ts'
import type { BatchFailure, IpTool } from '../../../src/host/ip.ts'
import * as routeMonitor from '../../../src/host/route-monitor.ts'
import { routeTools } from './fake-route-table.ts'
import { peerLease } from './peer-lease.ts'

export const HOST2 = peerLease('10.244.2.0/24', '192.0.2.2', '02:00:00:00:00:02')
export const HOST3 = peerLease('10.244.3.0/24', '192.0.2.3', '02:00:00:00:00:03')

/** Replaces the kernel until the test ends. The host has every address except those in `lost`. */
export function fakeKernel() {
  const tools = routeTools()
  const tables = new RecordingTables()
  const lost = new Set<string>()
  vi.spyOn(interfaces, 'carriesAddress').mockImplementation((address) => !lost.has(formatAddress(address)))
  vi.spyOn(kernelTables, 'kernelTables').mockReturnValue(tables)
  vi.spyOn(routeMonitor, 'sharedMonitor').mockReturnValue(tools.watch)
  const ensureDevice = vi.spyOn(vtepDevice, 'ensureKernelDevice').mockResolvedValue({ what: 'kept', why: [] })
  onTestFinished(() => void vi.restoreAllMocks())
  return { ...tools, tables, lost, ensureDevice }
}

/** Tables that record every command, refuse those that `refuses` selects, and hold only the routes that a test sets. */
export class RecordingTables implements kernelTables.KernelTables {
  readonly commands: string[] = []
  refuses: (command: string) => boolean = () => false
  readable = true
  routes: PresentRows['routes'] = []

  async read(): Promise<PresentRows> {
    if (!this.readable) throw new Error('Device "flannel.1" does not exist.')
    return { neighbors: [], fdb: [], routes: this.routes }
  }

  async apply(tool: IpTool, commands: readonly string[]): Promise<BatchFailure[]> {
    this.commands.push(...commands.map((command) => `${tool} ${command}`))
    return commands.flatMap((command, index) =>
      this.refuses(command) ? [{ index, message: 'No buffer space available' }] : [],
    )
  }

  /** Returns the commands with this beginning, and forgets all. */
  take(prefix = ''): string[] {
    return this.commands.splice(0).filter((command) => command.startsWith(prefix))
  }
}
