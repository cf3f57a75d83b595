// Opens the TAP of tunnel GSO, and chooses what the host must fulfil for its use: with `--tunnel-gso` that it forwards the
// packets of the TAP, without the flag also that it treats them as those of the socket.
import { release } from 'node:os'
import { isKernelAtLeast } from '../../../../dataplane/internal.ts'
import { unsupportedFeature } from '../../../../dataplane/linux.ts'
import { readBoundedRuleset } from '../../../host/firewall/verdict/read-ruleset.ts'
import { readFeatures } from '../../../host/interface.ts'
import { type TapVerdict, type TunnelGsoOptions, TunnelGsoSupervisor } from './tunnel-gso.ts'
import {
  forwardingBlocker,
  gainingPeers,
  hasLegacyTables,
  hostDifference,
  interfaceBlocker,
  MAX_TAP_PEERS,
  pathDifference,
  peerAddressesOf,
  settingsBlocker,
} from './tunnel-gso-blockers.ts'
import { TunnelGsoTap } from './tunnel-gso-tap.ts'

/** Resolves with `null` if this daemon can never use tunnel GSO. With `--tunnel-gso`, `onFeature` then gets the reason. */
export async function openTunnelGso(options: TunnelGsoOptions): Promise<TunnelGsoSupervisor | null> {
  const isRequested = options.settings.tunnelGso === 'on'
  if (!isRequested && !isKernelAtLeast(release(), [6, 17, 0])) return null
  const tap = settingsBlocker(options.settings, options.node()) ?? (await openTap(isRequested))
  if (typeof tap === 'string') {
    if (isRequested) options.onFeature(unsupportedFeature('tunnel-gso', tap))
    return null
  }
  const evaluate = isRequested ? evaluateRequested : evaluateAutomatic
  return new TunnelGsoSupervisor(options, tap, () => evaluate(options, tap))
}

/** Resolves with a TAP whose device is down or does not exist yet, or with the reason for which there is no TAP. */
async function openTap(createsDevice: boolean): Promise<TunnelGsoTap | string> {
  const tap = await TunnelGsoTap.open()
  if (typeof tap === 'string' || !createsDevice) return tap
  const failure = tap.attach()
  if (failure !== null) await tap.close()
  return failure ?? tap
}

/** @throws FlanneletteError `host-command` */
async function evaluateRequested(options: TunnelGsoOptions, device: TunnelGsoTap): Promise<TapVerdict> {
  const hasNewRules = device.watchRules()
  const node = options.node()
  const slower = interfaceBlocker(node.underlayInterface, await readFeatures(node.underlayInterface))
  if (slower !== null) return { blocker: slower }
  const name = await device.repair()
  const peers = peerAddressesOf(options.peers().slice(0, MAX_TAP_PEERS), node)
  const blocker = await forwardingBlocker(name, node, peers, await readBoundedRuleset())
  return blocker === null ? { blocker, holds: () => !hasNewRules() } : { blocker }
}

/** Evaluates all that can be evaluated without the device, before it is created. @throws FlanneletteError `host-command` */
async function evaluateAutomatic(options: TunnelGsoOptions, device: TunnelGsoTap): Promise<TapVerdict> {
  const node = options.node()
  const peers = peerAddressesOf(options.peers(), node)
  const ofHost = await hostDifference(node.underlayInterface)
  if (ofHost !== null) return { blocker: ofHost }
  const gaining = await gainingPeers(node, options.peers())
  if (gaining === null) return { blocker: `on ${node.underlayInterface} it is faster only towards kernel hosts` }
  const hasNewRules = device.watchRules()
  const ruleset = await readBoundedRuleset()
  const blocker =
    (await pathDifference(node, peers, ruleset)) ??
    (await forwardingBlocker(await device.repair(), node, peers, ruleset))
  if (blocker !== null) return { blocker }
  return { blocker, peers: gaining, holds: () => !hasNewRules() && !hasLegacyTables() && device.hasSettings() }
}
