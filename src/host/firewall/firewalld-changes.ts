// Notices the changes of firewalld. It signals each on D-Bus, including one of the running configuration, which no file shows.

import { spawn } from 'node:child_process'
import type { Socket } from 'node:net'
import { endingWithParent, isInstalled } from '../command.ts'

const SIGNALS = 'type=signal,sender=org.fedoraproject.FirewallD1'

export class FirewalldChanges {
  #count = 0
  #isMonitoring = false

  /** Returns a number that grows with each change after the first call. A call also restarts a monitor that has exited. */
  count(): number {
    if (!this.#isMonitoring && isInstalled('busctl')) this.#startMonitor()
    return this.#count
  }

  #startMonitor(): void {
    const [program, ...args] = endingWithParent(['busctl', 'monitor', `--match=${SIGNALS}`])
    const monitor = spawn(program, args, { stdio: ['ignore', 'pipe', 'ignore'] })
    const output = monitor.stdout as Socket
    const onEnd = () => {
      this.#isMonitoring = false
    }
    this.#isMonitoring = true
    monitor.on('error', onEnd).on('exit', onEnd).unref()
    output.on('data', () => this.#count++).unref()
  }
}
