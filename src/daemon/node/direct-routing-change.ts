// Keeps nodes connected while only some of them have applied a change of `DirectRouting`. The access rules of a node without it
// drop packets that skip the tunnel. So a node accepts such packets if its own config or the store's has the setting, and sends
// them only if both have it.
import type { BackendConfig } from '../../config/backend-config.ts'
import type { Backend } from '../backend/backend.ts'
import type { AccessWork } from './agent-options.ts'

/** @param stored the backend of the store's config; `null` if that config is invalid */
export function followDirectRouting(
  own: BackendConfig,
  stored: BackendConfig | null,
  backend: Backend,
  access: AccessWork | undefined,
): void {
  // No peer runs an invalid config or another backend, so the last decision still holds.
  if (stored?.type !== own.type) return
  const hasDirectRouting = stored.directRouting === true
  backend.allowDirectRoutes?.(hasDirectRouting)
  access?.expectDirectPeers(hasDirectRouting)
}
