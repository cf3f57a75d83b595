// The server of `--web-listen`. The node imports no tool, so the table of commands passes it to the daemon.
import type { SharedDescriptors } from '../base/shared-descriptors.ts'
import type { ListenAddress, RunOptions } from '../config/options.ts'
import type { DaemonStatus } from './status/daemon-status.ts'

export interface PageServer {
  /** With the token. */
  readonly url: string
  close(): Promise<void>
}

/** What the server of the page reads of its daemon. */
export interface PageSources {
  readonly run: Pick<RunOptions, 'stateDirectory' | 'subnetFile' | 'apiSocket' | 'httpAllowHosts'>
  readonly descriptors: SharedDescriptors
  /** The latest status of any output: with many peers it is expensive to compute. */
  readonly status: () => DaemonStatus
}

export type ServePage = (address: ListenAddress, sources: PageSources) => Promise<PageServer>
