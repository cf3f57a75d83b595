// Tries all that a start with another network config needs, as far as that is possible while a daemon has the node.
import { tryPublishing } from '../../model/state/published-subnet.ts'
import type { HostChoice } from '../../model/status/start-facts.ts'
import { type Context, hostForCheck, type ProcessContext } from '../create-agent.ts'
import { type OpenStore, planForHost } from '../node/host-check.ts'
import { persistedConfig } from '../node/start-config.ts'
import { checkBackend } from './backend-check.ts'

export type CheckContext = ProcessContext & Pick<Context, 'store' | 'state'>

/** Leaves nothing on the host. @throws FlanneletteError with which the start would end */
export async function checkBesideDaemon(
  rawConfig: string,
  context: CheckContext,
  openStore: OpenStore,
): Promise<HostChoice> {
  const { options, state } = context
  tryPublishing(options)
  const { backend: config, node, choice } = await planForHost(rawConfig, options, openStore)
  const persisted = state.readLease()
  // Without its lease the running daemon may hold any device and port of the new config.
  const running = (persisted && persistedConfig(persisted)?.backend) ?? config
  await checkBackend({ config, node, running, host: hostForCheck(context) })
  return choice
}
