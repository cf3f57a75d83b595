// The last error of flannel's pod, from the log files of the kubelet. `kubectl logs` needs a cluster that works; these files
// do not.
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { withRemedy } from '../../base/errors.ts'
import { parseJsonObject } from '../../base/json-object.ts'
import { orNull } from '../../base/or-null.ts'
import { readFileEnd } from '../../base/own-file.ts'
import { maskSecrets } from '../../base/secrets.ts'
import { sanitize } from '../../base/text.ts'
import { namesIn } from '../../host/reservations.ts'

export interface PodCrash {
  readonly program: 'flanneld' | 'flannelette'
  readonly namespace: string
  readonly pod: string
  readonly file: string
  /** One line, without secrets and control characters. */
  readonly lastError: string
}

const POD_LOGS = '/var/log/pods'
/** `NAMESPACE_POD_UID`. Any tenant can choose the name of a container, so only the namespaces of the manifests count. */
const POD_FOLDER = /^(kube-flannel|kube-system)_([a-z0-9][a-z0-9.-]*)_[\w-]+$/
const CONTAINER = 'kube-flannel'
const TAIL_BYTES = 64 * 1024
const MAX_ERROR_CHARACTERS = 400
/** flanneld logs a few lines while it shuts down. An error before more lines than this has not ended it. */
const MAX_LINES_AFTER_ERROR = 8

const CRI_LINE = /^\S+ std(?:out|err) ([FP]) (.*)$/s
const KLOG_ERROR = /^[EF]\d{4} [\d:.]+ +\d+ (\S+):\d+\] (.*)$/s
const GO_FAILURE = /^(panic: |fatal error: |flag provided but not defined: |invalid value |exec \S+: )/
/** flanneld logs this when a signal stops it. */
const SIGNALLED = 'shutdownHandler sent cancel signal'

/** Returns `null` unless the latest log of flannel's container ends with an error. */
export function readPodCrash(directory = POD_LOGS): PodCrash | null {
  const logs = listed(directory).flatMap((folder) => logsOfPod(directory, folder))
  const [latest] = logs.sort((a, b) => b.modifiedMs - a.modifiedMs)
  if (latest === undefined) return null
  const { namespace, pod, file } = latest
  const found = lastErrorIn(linesOf(orNull(() => readFileEnd(file, TAIL_BYTES)) ?? ''))
  if (found === null) return null
  const lastError = sanitize(maskSecrets(found.text), MAX_ERROR_CHARACTERS)
  return { program: found.program, namespace, pod, file, lastError }
}

function listed(folder: string): string[] {
  return orNull(() => namesIn(folder)) ?? []
}

/** Each start of the container has one file. That of a start which has only begun is empty. */
function logsOfPod(directory: string, folder: string) {
  const [, namespace, pod] = POD_FOLDER.exec(folder) ?? []
  if (namespace === undefined || pod === undefined) return []
  const container = join(directory, folder, CONTAINER)
  return listed(container).flatMap((name) => {
    const file = join(container, name)
    const stats = /^\d+\.log$/.test(name) ? orNull(() => statSync(file)) : null
    return stats === null || stats.size === 0 ? [] : [{ namespace, pod, file, modifiedMs: stats.mtimeMs }]
  })
}

/** Removes the framing of CRI, in which `P` marks a part of a line, or that of Docker. */
function linesOf(log: string): string[] {
  const parts = log.split('\n').map((line) => {
    const [, tag, text] = CRI_LINE.exec(line) ?? []
    if (text !== undefined) return tag === 'F' ? `${text}\n` : text
    const ofDocker = parseJsonObject(line)?.log
    return typeof ofDocker === 'string' ? ofDocker : ''
  })
  return parts.join('').trimEnd().split('\n')
}

interface LoggedError {
  readonly program: PodCrash['program']
  readonly text: string
}

function lastErrorIn(lines: readonly string[]): LoggedError | null {
  // A stack trace or the usage follows such a line.
  const failure = lines.findLast((line) => GO_FAILURE.test(line))
  if (failure !== undefined) return { program: 'flanneld', text: failure }
  const last = lines.slice(-1 - MAX_LINES_AFTER_ERROR)
  if (last.some((line) => line.includes(SIGNALLED))) return null
  return last.map(errorIn).findLast((found) => found !== null) ?? null
}

function errorIn(line: string): LoggedError | null {
  const [, source = '', text] = KLOG_ERROR.exec(line) ?? []
  if (text !== undefined) return { program: source.endsWith('.go') ? 'flanneld' : 'flannelette', text }
  const [, plain] = /^flannelette: (.*)/s.exec(line) ?? []
  if (plain !== undefined) return { program: 'flannelette', text: plain }
  const { level, msg, remedy } = parseJsonObject(line) ?? {}
  if (level !== 'fatal' || typeof msg !== 'string') return null
  return { program: 'flannelette', text: typeof remedy === 'string' ? withRemedy(msg, remedy) : msg }
}
