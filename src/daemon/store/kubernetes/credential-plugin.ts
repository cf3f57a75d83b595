// Runs the `exec` command of a kubeconfig, as "client-go credential plugins" in the documentation of Kubernetes describes it.
//
// One process runs at a time, and all requests share its result. A request waits for it only briefly, so that its error names
// the plugin; a slow plugin continues, and serves a later request. One that hangs is killed with its children.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Clock } from '../../../base/clock.ts'
import { orNull } from '../../../base/or-null.ts'
import { maskSecrets } from '../../../base/secrets.ts'
import { sanitize } from '../../../base/text.ts'
import { decodeText } from '../../../base/text-input.ts'
import { killGroup } from '../../../host/process.ts'
import { AccessError } from './failure.ts'
import type { ExecConfig, KubeCluster } from './kubeconfig.ts'

interface Issued {
  readonly token: string | null
  readonly certificate: string | null
  readonly key: string | null
  /** Wall clock; infinite if the credentials last until the server rejects them. */
  readonly expiresAtMs: number
}

/** Milliseconds for which a request waits, less than its own deadline. */
export const PLUGIN_WAIT_MS = 10_000
/** Milliseconds after which the process is killed. */
export const PLUGIN_LIFETIME_MS = 60_000
const MAX_OUTPUT_BYTES = 1024 * 1024
/** Characters at the end of standard error that are kept for the message. */
const KEPT_ERROR_LENGTH = 2000

export class CredentialPlugin {
  readonly #exec: ExecConfig
  readonly #cluster: KubeCluster
  readonly #clock: Clock
  #issued: Issued | null = null
  #running: Promise<Issued> | null = null
  #kill: (() => void) | null = null

  constructor(exec: ExecConfig, cluster: KubeCluster, clock: Clock) {
    this.#exec = exec
    this.#cluster = cluster
    this.#clock = clock
  }

  /** @throws AccessError */
  get(caText: string | null): Promise<Issued> {
    if (this.#issued !== null && this.#clock.wallMs() < this.#issued.expiresAtMs) return Promise.resolve(this.#issued)
    this.#running ??= this.#refresh(caText).finally(() => {
      this.#running = null
    })
    const running = this.#running
    return new Promise((resolve, reject) => {
      const late = () => reject(this.#failure(`has not answered within ${PLUGIN_WAIT_MS / 1000} s`))
      const timer = this.#clock.after(PLUGIN_WAIT_MS, late)
      running.then(resolve, reject).finally(() => timer.cancel())
    })
  }

  close(): void {
    this.#kill?.()
  }

  async #refresh(caText: string | null): Promise<Issued> {
    const { command, installHint } = this.#exec
    const output = await this.#run(this.#execInfo(caText)).catch((error: NodeJS.ErrnoException) => {
      if (error instanceof AccessError) throw error
      if (error.code !== 'ENOENT') throw this.#failure(`cannot be started: ${error.code}`)
      throw this.#failure('is missing', sanitize(installHint.trim(), 300) || `Install ${sanitize(command, 200)}.`)
    })
    this.#issued = this.#decode(output)
    return this.#issued
  }

  #execInfo(caText: string | null): string {
    const { server, tlsServerName, skipsVerification, proxyUrl, disablesCompression, pluginConfig } = this.#cluster
    const cluster = {
      server,
      'tls-server-name': tlsServerName || undefined,
      'insecure-skip-tls-verify': skipsVerification || undefined,
      'certificate-authority-data': caText === null ? undefined : Buffer.from(caText).toString('base64'),
      'proxy-url': proxyUrl || undefined,
      'disable-compression': disablesCompression || undefined,
      config: pluginConfig ?? null,
    }
    const spec = { ...(this.#exec.providesClusterInfo ? { cluster } : {}), interactive: false }
    return JSON.stringify({ kind: 'ExecCredential', apiVersion: this.#exec.apiVersion, spec })
  }

  /** Resolves with standard output. @throws AccessError, Error of execve(2) */
  async #run(execInfo: string): Promise<string> {
    const { command, args, env } = this.#exec
    const child = spawn(command, args, {
      env: { ...process.env, ...env, KUBERNETES_EXEC_INFO: execInfo },
      stdio: ['ignore', 'pipe', 'pipe'],
      detached: true,
    })
    // Without a pid the start has failed, and this rejects with the reason.
    if (child.pid === undefined) await once(child, 'spawn')
    const chunks: Buffer[] = []
    let length = 0
    let errors = ''
    let whyKilled: string | null = null
    const kill = (why: string) => {
      whyKilled ??= why
      killGroup(child)
      child.stdout.destroy()
    }
    const end = () => kill('was stopped')
    const timer = this.#clock.after(PLUGIN_LIFETIME_MS, () => kill(`was killed after ${PLUGIN_LIFETIME_MS / 1000} s`))
    this.#kill = end
    process.once('exit', end)
    child.stdout.on('data', (chunk: Buffer) => {
      length += chunk.length
      if (length > MAX_OUTPUT_BYTES) kill('prints without end')
      else chunks.push(chunk)
    })
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      errors = (errors + text).slice(-KEPT_ERROR_LENGTH)
    })
    try {
      // An agent that the plugin has started may keep standard error open, so its end is not awaited.
      const [[exitCode, signal]] = await Promise.all([once(child, 'exit'), once(child.stdout, 'close')])
      if (whyKilled === null && exitCode === 0) return decodeText(Buffer.concat(chunks))
      await new Promise(setImmediate) // lets the last lines of standard error arrive
      const lastLine = sanitize(maskSecrets(errors).trim().split('\n').at(-1)!, 200)
      const why = whyKilled ?? (signal ? `was killed by ${signal}` : `exited with code ${exitCode}`)
      throw this.#failure(lastLine === '' ? why : `${why}: ${lastLine}`)
    } finally {
      timer.cancel()
      this.#kill = null
      process.off('exit', end)
      child.stderr.destroy()
    }
  }

  #decode(output: string): Issued {
    const status = statusIn(output)
    const text = (name: string) => (typeof status[name] === 'string' && status[name].trim()) || null
    const issued = { token: text('token'), certificate: text('clientCertificateData'), key: text('clientKeyData') }
    if (issued.token === null && (issued.certificate === null || issued.key === null)) {
      throw this.#failure('printed no ExecCredential with a token, or with a certificate and its key')
    }
    const expiresAtMs = Date.parse(text('expirationTimestamp') ?? '')
    return { ...issued, expiresAtMs: Number.isNaN(expiresAtMs) ? Number.POSITIVE_INFINITY : expiresAtMs }
  }

  #failure(why: string, remedy = "Test the kubeconfig with kubectl, as the daemon's user and without a terminal.") {
    return new AccessError(`the credential plugin ${sanitize(this.#exec.command, 200)} ${why}`, remedy)
  }
}

/** The error of the JSON parser is not reported, because it quotes the output. */
function statusIn(output: string): Readonly<Record<string, unknown>> {
  return orNull(() => JSON.parse(output).status) ?? {}
}
