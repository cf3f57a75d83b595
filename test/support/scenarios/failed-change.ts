// What the tests of changes that cannot work share.
import { readFileSync } from 'node:fs'
import { expect, onTestFinished } from 'vitest'
import type { DaemonStatus } from '../../../src/model/status/daemon-status.ts'
import { NamespaceSocket } from '../host/namespace-socket.ts'
import { CONFIG, type Host, writeConfig } from '../lab/daemon-under-test.ts'

export function setBackend(host: Host, Backend: object): void {
  writeConfig(host.store, { ...CONFIG, Backend })
}

/** Binds a UDP port of the host, as another program would. */
export function occupyPort({ namespace, address }: Host, port: number): void {
  const owner = NamespaceSocket.udp(namespace, { from: [address, port] })
  onTestFinished(() => owner.close())
}

/** The status of the host, whichever daemon has written it. */
export function statusOfHost(host: Host): DaemonStatus {
  return JSON.parse(readFileSync(`${host.stateDirectory}/status.json`, 'utf8'))
}

/** Waits until the node forwards on the first port again, and names that cause. */
export async function wentBack(host: Host, cause: string): Promise<void> {
  await expect
    .poll(() => statusOfHost(host))
    .toMatchObject({
      state: 'degraded',
      health: { ready: true },
      node: { port: 8472 },
      conditions: expect.arrayContaining([
        expect.objectContaining({ code: 'change-failed', message: expect.stringContaining(cause) }),
      ]),
    })
}
