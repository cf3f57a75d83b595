// Runs the delegate (CNI specification 1.1.0, section 4), and keeps two operations on one attachment apart.
//
// A runtime kills a plugin that takes too long, and then calls DEL. The delegate of the killed plugin still runs, and would
// reserve its address after that DEL. So each operation holds a lock that the delegate and its children inherit: a socket
// in the abstract namespace (unix(7)), which the kernel releases when the last of them ends.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { statSync } from 'node:fs'
import { createServer } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { formatLimit, INPUT_LIMITS } from '../base/input-limits.ts'
import { type JsonObject, parseJsonObject } from '../base/json-object.ts'
import { formatDelegateConfig, invalidConfig } from './delegate-config.ts'
import { type Attachment, CNI_CODE, type CniEnvironment, CniError, requireVariable } from './protocol.ts'

/** After this time an operation starts without the lock, which a daemon of the delegate may hold for ever. Milliseconds. */
const LOCK_WAIT_MS = 20_000
const LOCK_POLL_MS = 20
/** Characters of a name that fit into `sun_path` behind its prefix. */
const LOCK_NAME_LENGTH = 90
/** A result becomes part of the input of the next plugin. Bytes. */
const LONGEST_OUTPUT = INPUT_LIMITS.cniInput.most

/** Calls `operation` with the descriptors that a delegate is to inherit. */
export async function withAttachmentLock<T>(
  { containerID, ifname }: Attachment,
  operation: (lock: readonly number[]) => Promise<T>,
): Promise<T> {
  const name = `\0flannelette-cni/${`${ifname}/${containerID}`.slice(0, LOCK_NAME_LENGTH)}`
  for (let waitedMs = 0; waitedMs < LOCK_WAIT_MS; waitedMs += LOCK_POLL_MS) {
    const server = createServer((client) => client.destroy()).listen(name)
    const error = await once(server, 'listening').then(
      () => null,
      (cause: NodeJS.ErrnoException) => cause,
    )
    if (error === null) {
      try {
        // Node has no public accessor for the descriptor of a server.
        return await operation([Reflect.get(server, '_handle').fd])
      } finally {
        server.close()
      }
    }
    if (error.code !== 'EADDRINUSE') break
    await pause(LOCK_POLL_MS)
  }
  return operation([])
}

/** Resolves with the delegate's standard output. @throws CniError with the delegate's code */
export async function runDelegate(
  config: JsonObject,
  environment: CniEnvironment,
  lock: readonly number[] = [],
): Promise<string> {
  const type = String(config.type)
  // In a separate process group the delegate finishes its files also if the group of the plugin is killed.
  const child = spawn(findPlugin(type, environment), {
    env: environment,
    stdio: ['pipe', 'pipe', 'inherit', ...lock],
    detached: true,
  })
  const chunks: Buffer[] = []
  let length = 0
  child.stdout!.on('data', (chunk: Buffer) => {
    length += chunk.length
    if (length <= LONGEST_OUTPUT) chunks.push(chunk)
    else child.stdout!.destroy()
  })
  child.stdin!.on('error', () => {}).end(formatDelegateConfig(config)) // a delegate may fail before it reads
  const [exitCode, signal] = await once(child, 'close')
  if (length > LONGEST_OUTPUT)
    throw new CniError(CNI_CODE.internal, `${type} printed more than ${formatLimit('cniInput')}`)
  const output = Buffer.concat(chunks).toString()
  if (exitCode === 0) return output
  const { code, msg, details } = parseJsonObject(output) ?? {}
  if (typeof code === 'number' && typeof msg === 'string') {
    throw new CniError(code, `${type}: ${msg}`, typeof details === 'string' ? details : '')
  }
  throw new CniError(
    CNI_CODE.internal,
    `${type} ended with ${signal ?? `exit code ${exitCode}`}`,
    output.slice(0, 1000),
  )
}

/** Returns the path of a plugin. @throws CniError */
export function findPlugin(type: string, environment: CniEnvironment): string {
  if (type.includes('/'))
    throw invalidConfig(`the type "${type}" of the delegate is a path`, 'Give the name of a file in CNI_PATH.')
  const directories = requireVariable(environment, 'CNI_PATH').split(':').filter(Boolean)
  const found = directories
    .map((directory) => `${directory}/${type}`)
    .find((path) => statSync(path, { throwIfNoEntry: false })?.isFile())
  if (found !== undefined) return found
  const remedy = 'Install the CNI reference plugins there (Debian: containernetworking-plugins).'
  throw new CniError(CNI_CODE.internal, `found no plugin "${type}" in ${directories.join(':')}`, remedy)
}
