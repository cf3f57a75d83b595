// The name server of a host with the package.
import type { CleanMachine } from './clean-machine.ts'

export async function nameServerOf(host: CleanMachine): Promise<string> {
  return JSON.parse(await host.run('flannelette status --json')).status.node.overlayAddress
}
