// Daemons with the backend `wireguard` outside a lab, and what tests read of their sessions.
import { onTestFinished } from 'vitest'
import { endProcesses, identify } from '../../../src/host/process.ts'
import type { DaemonStatus } from '../../../src/model/status/daemon-status.ts'
import type { SessionStatus } from '../../../src/model/status/wireguard-status.ts'
import { ip, linesOf } from '../host/own-namespace.ts'
import type { Host } from './daemon-under-test.ts'

/** A made-up `PSK`. */
export const PRESHARED_KEY = Buffer.from('thirty-two bytes, for tests only').toString('base64')

/**
 * Returns the flags that keep a host's key and sockets apart from those of other hosts. Call inside a test, before the
 * daemon starts: its program outlives it, and is ended after it.
 */
export function wireguardFlags({ namespace, stateDirectory }: Host): string[] {
  onTestFinished(async () => {
    const programs = linesOf(ip('netns', 'pids', namespace)).flatMap((pid) => identify(Number(pid)) ?? [])
    await endProcesses(programs, 1000)
  })
  return [`--wireguard-key-file=${stateDirectory}.key`, `--wireguard-socket-dir=${stateDirectory}.sockets`]
}

/** The sessions with all peers. */
export function sessionsOf({ peers }: DaemonStatus): SessionStatus[] {
  return peers.flatMap(({ sessions = [] }) => sessions)
}
