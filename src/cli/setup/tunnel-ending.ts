// The last step of `join`: the probe through the tunnel, and its part of the result.
import { terminalOf } from '../../base/terminal.ts'
import { paragraph } from '../../base/wrap.ts'
import type { ReadyNode, SetupRequest } from '../../setup/host-setup.ts'
import { NodeOptions } from '../../setup/node-options.ts'
import { proveTunnel } from '../../setup/tunnel-proof.ts'

/** A failed probe is a warning: the host has joined, and most cures need its node. */
export async function tunnelEnding({ status }: ReadyNode, { report, signal, readUnitStart }: SetupRequest) {
  const tunnel = await proveTunnel(status, new NodeOptions(readUnitStart).run.stateDirectory, signal)
  const { outcome, peer, cause } = tunnel
  if (outcome === 'fails') report.warn(`no packet passes through the tunnel to ${peer}: ${cause}`)
  if (outcome === 'unproven') report.note(`sent no probe to a peer: ${cause}`)
  const proof = `A packet has passed through the tunnel to ${peer} and back.`
  const text = outcome === 'passes' ? paragraph(proof, terminalOf(process.stdout)) : ''
  return { data: { tunnel }, text, isCutOff: outcome === 'fails' }
}
