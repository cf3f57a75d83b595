// The file by which a restarted daemon knows that the cloud routed its subnet at the last check. With it a node stays ready
// when it starts during an outage of the cloud's API, as its packets still arrive.
import { formatPrefix } from '../../../../dataplane/index.ts'
import { holdsAlready, writeFileAtomically } from '../../../base/atomic-file.ts'
import type { Log } from '../../../base/log.ts'
import { fileProblem, removeOwnFile } from '../../../base/own-file.ts'
import { CLOUD_ROUTE_FILE } from '../../../model/state/file-names.ts'
import type { CloudNode } from './route-plan.ts'

export class RouteRecord {
  readonly #path: string
  readonly #log: Log

  constructor(stateDirectory: string, log: Log) {
    this.#path = `${stateDirectory}/${CLOUD_ROUTE_FILE}`
    this.#log = log
  }

  has(node: CloudNode): boolean {
    return holdsAlready(this.#path, textOf(node))
  }

  /** @param node `null` if its packets do not arrive */
  set(node: CloudNode | null): void {
    try {
      if (node === null) removeOwnFile(this.#path)
      else if (!this.has(node)) writeFileAtomically(this.#path, textOf(node), { mode: 0o644, durable: true })
    } catch (error) {
      this.#log.warn('state-unwritable', `${this.#path} cannot be written: ${fileProblem(error)}`)
    }
  }
}

function textOf({ subnet, address }: CloudNode): string {
  return `${formatPrefix(subnet)} via ${address}\n`
}
