// What `docker-network` and `podman-network` do besides the network, on a node of `init` or `join`.

import type { Writers } from '../../command/result.ts'
import type { ContainerEngine } from '../../host/container-engine.ts'
import { readSetupRole } from '../../model/state/setup-record.ts'
import { startContainerServices, stopContainerServices } from '../../setup/node/containers.ts'
import { openFirewall } from '../../setup/node/firewall.ts'
import { type HostSetup, setUpHost } from '../../setup/node/host-setup.ts'
import { DEFAULT_TIMEOUT_MS, setupRequestOf } from '../setup/new-node.ts'

/** Resolves with the changes. */
export function finishNetwork(
  engine: ContainerEngine,
  stateDirectory: string,
  writers: Writers,
): Promise<readonly string[]> {
  return changeSetup(stateDirectory, writers, async (setup) => {
    setup.saveChoices({ engine: engine.program })
    await openFirewall(setup)
    await startContainerServices(setup, engine)
  })
}

/** Keeps a repeated `init` or `join` from creating the network again. Resolves with the changes. */
export function forgetNetwork(stateDirectory: string, writers: Writers): Promise<readonly string[]> {
  return changeSetup(stateDirectory, writers, async (setup) => {
    await stopContainerServices(setup)
    setup.saveChoices({ engine: 'none' })
  })
}

async function changeSetup(
  stateDirectory: string,
  writers: Writers,
  steps: (setup: HostSetup) => Promise<void>,
): Promise<readonly string[]> {
  const role = readSetupRole(stateDirectory)
  if (role === null) return []
  const request = setupRequestOf({ timeout: DEFAULT_TIMEOUT_MS, output: 'text' }, writers)
  const changes: string[] = []
  await setUpHost(role, { ...request, report: { ...request.report, changed: (line) => changes.push(line) } }, steps)
  return changes
}
