// `--apply-config`: decides when a running node starts again with the network config that the store holds now.
//
// The config is first tried beside the running node, which costs no packet. Only a config that passes ends the node, and the
// start that follows is on trial (way-back.ts). A config whose trial has failed is not offered to this class again.
import type { Clock } from '../../base/clock.ts'
import { inOneLine } from '../../base/errors.ts'
import type { Log } from '../../base/log.ts'
import { parseNetworkConfig } from '../../config/network-config.ts'
import { keepsSubnets } from '../../model/lease/stranded.ts'
import type { StateDirectory } from '../../model/state/state-directory.ts'
import type { WayBack } from './way-back.ts'

/** Time after which a config that did not pass beside the running node is tried there again, milliseconds. */
export const RECHECK_MS = 60_000

interface ConfigFollowerOptions {
  readonly state: StateDirectory
  readonly wayBack: WayBack
  readonly clock: Clock
  readonly log: Log
  /** Tries what a start with this config needs, and leaves the running node alone. Rejects with the obstacle. */
  readonly checkStart: (rawConfig: string) => Promise<unknown>
}

export class ConfigFollower {
  readonly #options: ConfigFollowerOptions
  #resolveRestart!: (reason: 'config-changed') => void
  /** Resolves when the node should start again. */
  readonly restartDue = new Promise<'config-changed'>((resolve) => {
    this.#resolveRestart = resolve
  })
  /** The last check, with its boot-clock time. */
  #checked: { readonly rawConfig: string; readonly atMs: number } | null = null

  constructor(options: ConfigFollowerOptions) {
    this.#options = options
  }

  /**
   * Returns false for a valid config that would take a subnet from running pods, which is the operator's decision. Also
   * false without a persisted lease, because the node would have no way back.
   */
  mayApply(rawConfig: string): boolean {
    const persisted = this.#options.state.readLease()
    return persisted !== null && keepsSubnets(parseNetworkConfig(rawConfig), persisted.lease)
  }

  /** Called at each resync while the store holds a config that the node may apply. Never rejects. */
  async follow(rawConfig: string): Promise<void> {
    const { wayBack, clock, log, checkStart } = this.#options
    const isRecent = this.#checked?.rawConfig === rawConfig && clock.bootMs() - this.#checked.atMs < RECHECK_MS
    if (wayBack.isOnTrial || isRecent) return
    this.#checked = { rawConfig, atMs: clock.bootMs() }
    try {
      await checkStart(rawConfig)
    } catch (error) {
      wayBack.refuse(inOneLine(error))
      return
    }
    log.info('config-applying', 'starting the node again with the changed network config')
    this.#resolveRestart('config-changed')
  }

  /** Called when the store holds the running config. The same change is then checked at once if it is made again. */
  onConfigInStore(): void {
    this.#checked = null
  }
}
