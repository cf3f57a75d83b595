// Keeps subnet.env and the Docker options of a running node as they were published: without them no pod starts, and with
// other values pods get wrong addresses. Each report compares the files, and each resync restores them.
//
// The daemon writes the file of Docker's options itself, before it writes `subnet.env` and reports that it is ready. If a second
// program derived one file from the other, they would disagree for a moment, and Docker could start with the addresses of another
// node.

import { inOneLine } from '../../base/errors.ts'
import { type CheckResult, Reconciler } from '../../base/reconciler.ts'
import type { SubnetFile } from '../../model/state/subnet-file-text.ts'
import { type Condition, condition } from '../../model/status/conditions.ts'
import { type LocalNode, podMtuBytes } from '../backend/node.ts'
import {
  type FileFault,
  findFileFaults,
  isReplacedByOptions,
  publishSubnet,
  watchForOptions,
} from '../state/published-subnet.ts'
import type { AgentOptions } from './agent-options.ts'
import { subnetsOfNode } from './node-plan.ts'

export class SubnetPublisher {
  readonly #options: AgentOptions
  #subnet: SubnetFile | null = null
  /** `null` while the files are not checked. */
  #loop: Reconciler | null = null
  /** Why the last check could not restore the files; `null` if it could. */
  #failure: string | null = null

  constructor(options: AgentOptions) {
    this.#options = options
  }

  /** Writes the files. @throws FlanneletteError `usage` when one cannot be written */
  publish(node: LocalNode): void {
    this.#subnet = { ...subnetsOfNode(node), mtuBytes: podMtuBytes(node), ipMasq: this.#options.ipMasq }
    publishSubnet(this.#options, this.#subnet)
  }

  /** Starts the checks, also after a stop. */
  start(): void {
    const { clock, resyncMs } = this.#options
    this.#loop ??= new Reconciler({
      clock,
      intervalMs: resyncMs,
      isAligned: true,
      watch: (kick) => watchForOptions(this.#options, kick),
      check: async () => this.#restore(),
    })
  }

  stop(): void {
    void this.#loop?.stop()
    this.#loop = null
  }

  resync(): void {
    this.#loop?.kick()
  }

  conditions(): readonly Condition[] {
    return this.#faults().map(({ path, fault }) =>
      condition('published-file-wrong', path, { fault, cause: this.#failure }),
    )
  }

  #faults(): readonly FileFault[] {
    return this.#loop === null || this.#subnet === null ? [] : findFileFaults(this.#options, this.#subnet)
  }

  #restore(): CheckResult {
    const { log, subnetFile } = this.#options
    const faults = this.#faults().map(({ path, fault }) => `${path} ${fault}`)
    this.#failure = null
    if (this.#subnet === null || faults.length === 0) return 'in-sync'
    try {
      // A unit with mk-docker-opts.sh does this at each start, so it is no cause for a warning.
      const isByScript = faults.length === 1 && isReplacedByOptions(this.#options)
      publishSubnet(this.#options, this.#subnet)
      if (isByScript)
        log.info('docker-options-kept', `kept the Docker options in ${subnetFile}, and restored its lines`)
      else log.warn('published-file-restored', `${faults.join(', ')}; restored`)
    } catch (error) {
      this.#failure = inOneLine(error)
      log.error('published-file-unwritable', this.#failure)
    }
    return 'in-sync'
  }
}
