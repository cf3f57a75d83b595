// The engines that `explain` simulates: those of the running daemon, or those that the leases in a state directory imply.

import { DEFAULT_ENGINE_SETTINGS } from '../../../dataplane/index.ts'
import { usageError } from '../../base/errors.ts'
import { silentLog } from '../../base/log.ts'
import { placeholder, sh, step, steps } from '../../base/remedy.ts'
import { BACKENDS } from '../../config/backend-rows.ts'
import { decodeBackend } from '../../config/decode-backend.ts'
import { overheadBytes } from '../../config/mtu.ts'
import { parseNetworkConfig, withImpliedBackend } from '../../config/network-config.ts'
import { NO_ROUTING, planTable } from '../../daemon/backend/routes/table-additions.ts'
import { podNetworks } from '../../daemon/node/node-plan.ts'
import { askEngines } from '../../model/api/daemon-tables.ts'
import type { EngineState } from '../../model/api/engine-state.ts'
import { backendKeptBy } from '../../model/lease/implied-backend.ts'
import { networkOf, type Tunnel } from '../../model/lease/lease.ts'
import { selectPeers } from '../../model/lease/peer-selection.ts'
import { StateDirectory } from '../../model/state/state-directory.ts'
import { askNodeView, type NodeView, socketOfView } from '../../tools/node/node-view.ts'
import { chooseSubject } from '../subject.ts'

const ASSUMED_UNDERLAY_MTU_BYTES = 1500

/** Returns at least one engine; `notify` receives what had to be assumed. @throws FlanneletteError */
export async function loadNodeEngines(
  stateDir: string | undefined,
  notify: (text: string) => void,
): Promise<EngineState[]> {
  const { stateDirectory: directory } = await chooseSubject({ stateDir })
  const view = await askNodeView(directory)
  const live = view.answers === true ? await askEngines(socketOfView(view)) : []
  if (live.length > 0) return live
  const engines = enginesFromLeases(view)
  if (engines[0] === undefined)
    throw usageError(`the node of ${directory} has no tunnel`, 'Leave out --simulate and --state-dir.')
  notify(
    `no userspace dataplane answers; simulating one with the leases in ${directory}, MTU ${engines[0].settings.mtuBytes} and the strict source check`,
  )
  return engines
}

function enginesFromLeases({ stateDirectory, status }: NodeView): EngineState[] {
  const state = new StateDirectory(stateDirectory, silentLog)
  const own = state.readLease()
  if (own === null) {
    throw usageError(
      `${stateDirectory} has no readable lease.json`,
      "Set --state-dir to a node's state directory, or to a copy of it.",
    )
  }
  const config = withImpliedBackend(parseNetworkConfig(own.config), backendKeptBy(own.lease))
  const { type, underlay, vni, port, mtuBytes } = decodeBackend(config)
  const { carrier, engine: encapsulation, title } = BACKENDS[type]
  if (carrier !== 'tunnel') return []
  if (encapsulation === null) {
    const remedy = steps(
      'Leave out --simulate and --state-dir.',
      step(
        `Or follow a packet through ${title} with why.`,
        sh`flannelette why ${placeholder('FROM')} ${placeholder('TO')}`,
      ),
    )
    throw usageError(`the node of ${stateDirectory} uses ${title}, which cannot be simulated`, remedy)
  }
  const { peers } = selectPeers(state.readLeases(), own.lease, { ...podNetworks(config), hasNetworkRoute: true })
  return own.lease.tunnels.flatMap((tunnel, index) => {
    const { family, publicAddress: underlayAddress, vtepMac } = tunnel
    if (underlayAddress === null || (underlay !== 'dual' && underlay !== family)) return []
    const networks: readonly Tunnel[] = underlay === 'dual' ? [tunnel] : own.lease.tunnels
    const subnet = networks.find((network) => network.family === 'ipv4')?.subnet ?? null
    const ipv6Subnet = networks.find((network) => network.family === 'ipv6')?.subnet ?? null
    const device = index === 0 ? status?.node : status?.node?.ipv6Device
    const settings = {
      ...DEFAULT_ENGINE_SETTINGS,
      encapsulation,
      vni,
      mac: vtepMac ?? 0,
      underlayAddress,
      subnet,
      ipv6Subnet,
      overlayAddress: subnet?.address ?? null,
      overlayIpv6: ipv6Subnet?.address ?? null,
      mtuBytes:
        device?.mtu ?? (mtuBytes ?? ASSUMED_UNDERLAY_MTU_BYTES) - overheadBytes(encapsulation, family === 'ipv6'),
    }
    const carried = networks.map((one) => ({
      ...one,
      network: networkOf(podNetworks(config), one.family) ?? one.subnet,
    }))
    const { entries, additions } = planTable(
      peers,
      { ...settings, networks: carried, port, deviceName: '' },
      NO_ROUTING,
    )
    return [{ settings, port, generation: 1, entries, additions }]
  })
}
