// Runs etcd as a child of a command, and says why it has ended.
import { spawn } from 'node:child_process'
import { statSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { FlanneletteError } from '../../base/errors.ts'
import { parseJsonObject } from '../../base/json-object.ts'
import { sanitize } from '../../base/text.ts'
import { endingWithParent } from '../../host/command.ts'

/** The first line of a crash of the Go runtime. A stack trace follows it. */
const CRASH = /^(panic|fatal error): /
/** etcd names a cause only in its log. These lie in the host or in other files, and stop sound data too. */
const NOT_OF_DATA =
  /address already in use|no space left|quota|permission denied|read-only|already locked|(out of|allocate) memory|too many|downgrade|tls:|x509|\.(pem|key)\b|yaml/i

export class EtcdEndedError extends FlanneletteError {
  /** True if the cause lies in etcd's data. */
  readonly isDamage: boolean

  constructor(cause: string, isDamage: boolean) {
    super('host-command', `etcd exited during startup: ${cause}`)
    this.isDamage = isDamage
  }
}

export interface EtcdProcess {
  /** Makes a call to this etcd. @throws EtcdEndedError in place of the call's error if etcd has ended */
  call<T>(perform: () => Promise<T>): Promise<T>
  stop(): Promise<void>
}

/** @param member a directory whose owner runs etcd. Default: this user */
export function startEtcd(argv: readonly [string, ...string[]], member?: string): EtcdProcess {
  const owner = member === undefined ? null : statSync(member)
  const user = owner === null ? {} : { uid: owner.uid, gid: owner.gid }
  const [program, ...args] = endingWithParent(argv)
  const child = spawn(program, args, { env: { PATH: process.env.PATH }, stdio: ['ignore', 'ignore', 'pipe'], ...user })
  let lastLine = 'no output'
  let isFinalLine = false
  let failure: EtcdEndedError | null = null
  createInterface({ input: child.stderr }).on('line', (line) => {
    if (isFinalLine || line === '') return
    lastLine = line
    isFinalLine = CRASH.test(line) || parseJsonObject(line)?.level === 'panic'
  })
  child.on('error', (error) => {
    lastLine = error.message
  })
  const ended = new Promise<void>((resolve) => {
    child.on('close', (exitCode) => {
      const entry = messageIn(lastLine)
      // etcd exits with 1 after a fatal error, and Go with 2 after a crash.
      failure = new EtcdEndedError(entry, (exitCode === 1 || exitCode === 2) && !NOT_OF_DATA.test(entry))
      resolve()
    })
  })
  return {
    call: (perform) => perform().catch((error: unknown) => Promise.reject(failure ?? error)),
    stop: () => {
      // etcd has flushed its write-ahead log before each response, and SIGKILL also ends one that hangs.
      child.kill('SIGKILL')
      return ended
    },
  }
}

/** Of a line in JSON, returns its message and error. */
function messageIn(line: string): string {
  const { msg = line, error } = parseJsonObject(line) ?? {}
  return sanitize(error === undefined ? String(msg) : `${msg}: ${error}`, 300)
}
