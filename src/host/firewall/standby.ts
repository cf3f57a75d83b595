// What waits for the next request in place of the firewall's service: a path unit, and a monitor of firewalld's changes.
// The units are transient, so no version finds files of another. `PartOf` makes each stop of the service stop them too.

import { shellCommand } from '../../base/shell-command.ts'
import { attempt, run } from '../command.ts'

export class StandbyUnits {
  readonly #path: string
  readonly #monitor: string
  readonly #properties: readonly string[]
  readonly #requestFile: string

  /** @param requestFile starts the service while it exists */
  constructor(service: string, requestFile: string) {
    this.#path = `${service}.path`
    this.#monitor = `${service}-monitor.service`
    this.#properties = [`PartOf=${service}.service`, 'CollectMode=inactive-or-failed']
    this.#requestFile = requestFile
  }

  /** @param monitor a program whose lines are requests */
  async start(monitor: readonly [string, ...string[]] | undefined): Promise<void> {
    const onPath = [...this.#properties, `PathExists=${this.#requestFile}`].map((text) => `--path-property=${text}`)
    await startUnit(this.#path, 'Waits for a change that the rules of flannelette must follow', onPath)
    if (monitor === undefined) return
    // The monitor also prints a line once it listens, which requests an update for the changes before.
    const script = `${shellCommand(...monitor)} 2>&1 | while read -r line; do true >${this.#requestFile}; done`
    const properties = [...this.#properties, 'Restart=always', 'RestartSec=5'].map((text) => `--property=${text}`)
    await startUnit(this.#monitor, 'Tells flannelette of changes in the firewall', [...properties, 'sh', '-c', script])
  }

  /** systemctl fails for a unit that is not there, and stops the other one. */
  async stop(): Promise<void> {
    await attempt(['systemctl', 'stop', this.#path, this.#monitor])
  }
}

async function startUnit(unit: string, description: string, words: readonly string[]): Promise<void> {
  const state = await run(['systemctl', 'show', '--property=ActiveState', '--value', unit])
  if (!['inactive', 'failed'].includes(state.trim())) return
  await run(['systemd-run', '--quiet', `--unit=${unit}`, `--description=${description}`, ...words])
}
