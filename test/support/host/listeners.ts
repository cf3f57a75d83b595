// Finds the addresses of the servers that the code under test opens in this process.
import { type AddressInfo, Server } from 'node:net'
import { onTestFinished, vi } from 'vitest'

/** Returns a function that lists the addresses of all servers since this call. Call inside a test. */
export function recordListeners(): () => AddressInfo[] {
  const listen = vi.spyOn(Server.prototype, 'listen')
  onTestFinished(() => listen.mockRestore())
  return () => listen.mock.contexts.map((server) => (server as Server).address() as AddressInfo)
}
