// Reports changes of links, addresses and routes: `ip monitor` writes a line for each. A line means only that something has
// changed; the caller reads the present state. An error of the program counts as a change: it means that the kernel dropped
// messages (ENOBUFS), and the program continues. A program that ends or cannot run counts as a change at each new attempt.
import { type ChildProcess, spawn } from 'node:child_process'
import { Backoff } from '../base/backoff.ts'
import type { Watch } from '../base/reconciler.ts'
import { endingWithParent } from './command.ts'
import { ROUTE_PROTOCOL } from './routes/route-entry.ts'
import { isInScope, type RouteScope } from './routes/route-scope.ts'

/** Pauses before a program that ended is started again. */
const RESTARTS = { firstMs: 250, maxMs: 4000 }
/**
 * Milliseconds after which a started program listens, also on a busy host; nothing reports when it begins to. After this
 * time the next pause is the first one again.
 */
const STARTUP_MS = 2000

/** Receives whole lines; `null` when lines may have been missed. */
type OnLines = (lines: readonly string[] | null) => void

type LineTest = (line: string) => boolean

/**
 * Monitors objects, as ip-monitor(8) names them. The returned function starts a watch that calls `onChange` for the lines
 * that `concerns` selects. All watches share one program, which runs while a watch is left and ends with this process.
 * Routes outside the scope are offered only to `concernsForeign`; while the scope is `null`, no route is outside it.
 */
export function sharedMonitor(objects: readonly string[], readScope: () => RouteScope | null = () => null) {
  const listeners = new Set<{ onChange: () => void; concerns: LineTest; concernsForeign: LineTest }>()
  const onLines: OnLines = (lines) => {
    const scope = readScope()
    const own: string[] = []
    const foreign: string[] = []
    for (const line of lines ?? []) {
      if (scope === null || isInScope(line, scope)) own.push(line)
      else foreign.push(line)
    }
    for (const { onChange, concerns, concernsForeign } of listeners) {
      if (lines === null || own.some(concerns) || foreign.some(concernsForeign)) onChange()
    }
  }
  let program: Watch | null = null
  return (onChange: () => void, concerns: LineTest = () => true, concernsForeign: LineTest = () => false): Watch => {
    const listener = { onChange, concerns, concernsForeign }
    listeners.add(listener)
    program ??= monitorProgram(['ip', '-oneline', 'monitor', ...objects], onLines)
    return {
      stop: () => {
        listeners.delete(listener)
        if (listeners.size > 0) return
        program?.stop()
        program = null
      },
    }
  }
}

/** Runs a program that prints changes, and starts it again if it exits. */
export function monitorProgram(argv: readonly [string, ...string[]], onLines: OnLines): Watch {
  let child: ChildProcess | null = null
  let timer: NodeJS.Timeout | undefined
  const backoff = new Backoff(RESTARTS)
  let stopped = false
  const later = (delayMs: number, work: () => void) => {
    if (stopped) return
    clearTimeout(timer)
    timer = setTimeout(work, delayMs).unref()
  }
  const again = () => {
    later(backoff.next(), () => {
      start()
      onLines(null) // for changes in the meantime
    })
  }
  const start = () => {
    later(STARTUP_MS, () => {
      backoff.reset()
      onLines(null) // for changes before it listened
    })
    try {
      const [program, ...args] = endingWithParent(argv)
      child = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'] })
    } catch {
      return again() // as without memory for another process
    }
    child.stderr?.on('data', () => onLines(null))
    let unfinished = ''
    child.stdout?.on('data', (text: Buffer) => {
      const lines = `${unfinished}${text}`.split('\n')
      unfinished = lines.pop() ?? ''
      onLines(lines.filter(Boolean))
    })
    let ended = false
    const end = () => {
      if (!ended) again()
      ended = true
    }
    child.once('error', end)
    child.once('close', end)
    child.unref()
  }
  start()
  return {
    stop: () => {
      stopped = true
      clearTimeout(timer)
      child?.kill('SIGKILL')
    },
  }
}

/** `7: veth1a@if2: <…>`, `Deleted 3: cni0    inet …`: links and addresses come and go with pods. */
const LINK = /^(?:Deleted )?\d+: ([^\s:@]+)/
/** `10.244.1.7 dev cni0 lladdr … STALE`: on a host with pods these come all the time. */
const NEIGHBOR = / dev (\S+) .*\b(lladdr|NOARP|PERMANENT|INCOMPLETE|REACHABLE|STALE|DELAY|PROBE|FAILED)\b/
/** `10.244.2.0/24 via 192.0.2.2 dev eth0 proto 142` */
const ROUTE = / (via|dev|proto|metric|table) /

/** Whether a line is about another link, or an address, neighbour or FDB entry of another link. */
export function isElsewhere(line: string, device: string): boolean {
  const match = LINK.exec(line) ?? NEIGHBOR.exec(line)
  return match !== null && match[1] !== device
}

/** Whether a line is about a route, not a link or an address. */
export function isRoute(line: string): boolean {
  return !LINK.test(line) && ROUTE.test(line)
}

/** Whether a line is about a policy rule, or a route other than those that come and go with the links of pods. */
export function isRouting(line: string): boolean {
  return /\d+:\s+(not )?from /.test(line) || (isRoute(line) && !/ table local |fe80::\/64 /.test(line))
}

/** Whether a line is about the route to an address of this host, other than the link-local one of a pod's link. */
export function isLocalRoute(line: string): boolean {
  return /^(?:Deleted )?local (?!fe80:)/.test(line)
}

/** Whether a line is about a route of the daemon to a peer behind a tunnel of the kernel. */
export function isOurTunnelRoute(line: string): boolean {
  return line.includes(' dev flannel') && line.includes(` proto ${ROUTE_PROTOCOL} `) && line.includes(' onlink')
}
