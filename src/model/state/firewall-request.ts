// The file that asks the firewall's service for an update. It stays until the service takes it, so no request is lost.
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { orNull } from '../../base/or-null.ts'
import type { Watch } from '../../base/reconciler.ts'
import { watchPath } from '../../base/watch-path.ts'

export const FIREWALL_REQUEST_FILE = '/run/flannelette/firewall-due'

/** Returns false if the file cannot be written. */
export function requestFirewallUpdate(): boolean {
  return orNull(() => writeFileSync(FIREWALL_REQUEST_FILE, '', { mode: 0o600 })) !== null
}

export function watchFirewallRequests(onChange: () => void): Watch {
  return watchPath(dirname(FIREWALL_REQUEST_FILE), onChange)
}

/** Removes the request, and returns whether there was one. */
export function takeFirewallRequest(): boolean {
  const isRequested = existsSync(FIREWALL_REQUEST_FILE)
  if (isRequested) rmSync(FIREWALL_REQUEST_FILE, { force: true })
  return isRequested
}
