// Runs the services of a host as units of systemd.

import type { Clock } from '../../base/clock.ts'
import { attempt, isInstalled, run } from '../../host/command.ts'
import { hasSystemd } from '../../host/has-systemd.ts'
import {
  type EndCause,
  endCauseIn,
  FIREWALL_SERVICE,
  MAX_LOG_LINES,
  type Service,
  type ServiceManager,
} from './service.ts'

/** Longer than the 90 s after which systemd kills a service that does not stop. */
const STOP_LIMIT_MS = 120_000
/** The time between two queries for a failure, as a multiple of what a query takes. */
const REST_PER_QUERY = 30
const MAX_REST_MS = 10_000

export class Systemd {
  label(name: string): string {
    return name.endsWith('.path') ? name : `${name}.service`
  }

  /** Resolves with whether systemd has a unit of this name, also a masked one. */
  async knows(name: string): Promise<boolean> {
    return !['not-found', ''].includes(await this.property(name, 'LoadState'))
  }

  async isEnabled(name: string): Promise<boolean> {
    if (!isInstalled('systemctl')) return false
    return (await attempt(['systemctl', 'is-enabled', this.label(name)])).stdout.trim() === 'enabled'
  }

  async enable(name: string): Promise<void> {
    await run(['systemctl', '--quiet', 'enable', this.label(name)])
  }

  async disable(name: string): Promise<void> {
    if (await this.isEnabled(name)) await run(['systemctl', '--quiet', 'disable', this.label(name)])
  }

  async reload(): Promise<void> {
    if (hasSystemd()) await run(['systemctl', 'daemon-reload'])
  }

  /** The firewall's service also counts while its path unit waits for it. */
  async isRunning(name: string): Promise<boolean> {
    if (name === FIREWALL_SERVICE && (await this.isRunning(`${name}.path`))) return true
    return !['inactive', 'failed', ''].includes(await this.property(name, 'ActiveState'))
  }

  async start({ name }: Pick<Service, 'name'>): Promise<void> {
    await this.#forgetFailure(name)
    await run(['systemctl', 'start', '--no-block', this.label(name)])
  }

  /** Also cancels a start that waits for another unit. */
  async stop(name: string): Promise<void> {
    if (!(await this.knows(name)) && !(await this.isRunning(name))) return
    await run(['systemctl', 'stop', this.label(name)], { timeoutMs: STOP_LIMIT_MS })
    await this.#forgetFailure(name)
  }

  /** A service that the operator has stopped stays so. */
  async restartIfRunning(name: string): Promise<void> {
    await run(['systemctl', 'try-restart', this.label(name)], { timeoutMs: STOP_LIMIT_MS })
  }

  /** The same for a caller that is being stopped, for which the restart would wait. */
  async requestRestart(name: string): Promise<void> {
    await run(['systemctl', 'try-restart', '--no-block', this.label(name)])
  }

  /** Fails for a unit that is not loaded, which has no failure to forget. */
  async #forgetFailure(name: string): Promise<void> {
    await attempt(['systemctl', 'reset-failed', this.label(name)])
  }

  /** Empty where systemd does not run, as when a package is removed in a chroot. */
  protected async property(name: string, property: string): Promise<string> {
    if (!hasSystemd()) return ''
    return (await run(['systemctl', 'show', `--property=${property}`, '--value', this.label(name)])).trim()
  }
}

/** Also follows the services from its creation on, for a command that starts them. */
export class SystemdServices extends Systemd implements ServiceManager {
  readonly #clock: Clock
  /** Seconds since 1970. */
  readonly #since: number
  /** By the name of a service, as `bootMs`. */
  readonly #nextQueryMs = new Map<string, number>()

  constructor(clock: Clock) {
    super()
    this.#clock = clock
    this.#since = Math.floor(clock.wallMs() / 1000)
  }

  /** Callers poll this during a start. On a slow host it responds late, so that systemctl leaves the CPU to the service. */
  async hasFailed(name: string): Promise<boolean> {
    const beginMs = this.#clock.bootMs()
    if (beginMs < (this.#nextQueryMs.get(name) ?? 0)) return false
    const values = (await this.property(name, 'Result,NRestarts')).split('\n')
    if (!values.includes('success') || !values.includes('0')) return true
    const restMs = Math.min((this.#clock.bootMs() - beginMs) * REST_PER_QUERY, MAX_REST_MS)
    this.#nextQueryMs.set(name, beginMs + restMs)
    return false
  }

  async lastLines(name: string): Promise<string[]> {
    const selection = [`--unit=${this.label(name)}`, `--since=@${this.#since}`, `--lines=${MAX_LOG_LINES}`]
    const { stdout } = await attempt(['journalctl', ...selection, '--output=cat', '--quiet', '--no-pager'])
    return stdout.split('\n').filter(Boolean)
  }

  /** A restart resets the property `Result`, and the journal may lag behind it, so both are read. */
  async endCause(name: string): Promise<EndCause | null> {
    const current = await this.property(name, 'Result')
    const selection = [`--unit=${this.label(name)}`, `--since=@${this.#since}`, '--output-fields=UNIT_RESULT']
    const { stdout } = await attempt(['journalctl', ...selection, '--output=cat', '--quiet', '--no-pager'])
    return endCauseIn([...stdout.split('\n'), current])
  }
}
