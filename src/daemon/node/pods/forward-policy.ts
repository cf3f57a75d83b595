// Reports a FORWARD policy of iptables that cuts off the pods of a node with `EnableNFTables`. A change to that key is refused
// under such a policy (firewall-check.ts), but Docker and ufw may set it at any later time.

import { nftGeneration } from '../../../../dataplane/internal.ts'
import type { Clock } from '../../../base/clock.ts'
import { SAFETY_CHECK_MS } from '../../../base/reconciler.ts'
import { steps } from '../../../base/remedy.ts'
import { readConfiguredBridges } from '../../../host/configured-bridges.ts'
import { findDropCauses } from '../../../host/firewall/remedy/drop-causes.ts'
import { readBoundedRuleset } from '../../../host/firewall/verdict/read-ruleset.ts'
import { type Flow, podFlows, podsOfBridges } from '../../../host/flows.ts'
import { type LinkInfo, showJson } from '../../../host/ip.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'
import type { LocalNode } from '../../backend/node.ts'
import { findDroppingPolicy } from '../../rollout/firewall-check.ts'

/** The pause after a check, as a multiple of its duration. kube-proxy has many rules, and changes them all the time. */
const REST_FACTOR = 50

export class ForwardPolicyCheck {
  readonly #node: LocalNode
  readonly #clock: Clock
  /** The generation of nf_tables and the bridges at the last check. */
  #checkedState = ''
  #restsUntilMs = 0
  /** iptables-legacy has no generation, so the rules are also read after this time. */
  #expiresAtMs = 0
  #conditions: readonly Condition[] = []

  constructor(node: LocalNode, clock: Clock) {
    this.#node = node
    this.#clock = clock
  }

  /** Starts no program while rules and bridges are unchanged. Never rejects. @param bridges those of the node's pods */
  async check(bridges: readonly string[]): Promise<readonly Condition[]> {
    if (bridges.length === 0) return []
    const state = `${await nftGeneration()} ${bridges.join()}`
    const begunMs = this.#clock.bootMs()
    const dueMs = state === this.#checkedState ? this.#expiresAtMs : this.#restsUntilMs
    if (begunMs < dueMs) return this.#conditions
    this.#conditions = await this.#findDrops()
    this.#checkedState = state
    this.#expiresAtMs = begunMs + SAFETY_CHECK_MS
    this.#restsUntilMs = Math.min(begunMs + REST_FACTOR * (this.#clock.bootMs() - begunMs), this.#expiresAtMs)
    return this.#conditions
  }

  async #findDrops(): Promise<Condition[]> {
    const ruleset = await readBoundedRuleset()
    const flows = await readPodFlows(this.#node)
    const dropped = flows.filter((flow) => !flow.isBridgeAssumed && findDroppingPolicy([flow], ruleset) !== undefined)
    const faults = findDropCauses(dropped, ruleset).filter(({ kind }) => kind === 'fault')
    if (faults[0] === undefined) return []
    const remedy = steps(...faults.map((fault) => fault.opening ?? fault.remedy))
    return [condition('forward-policy-drop', 'FORWARD', { cause: faults[0].cause, remedy })]
  }
}

/** Resolves with packets between the pods of each bridge and those of any peer. */
export async function readPodFlows({ tunnels, underlayInterface }: LocalNode): Promise<Flow[]> {
  // The backend reports a host on which `ip` fails.
  const links = await showJson<LinkInfo>('ip', ['address', 'show']).catch(() => [])
  const configured = readConfiguredBridges()
  return tunnels.flatMap(({ deviceName, networks }) => {
    const hop = { device: deviceName || underlayInterface, gateway: null }
    return networks
      .flatMap((network) => podsOfBridges(network, links, configured))
      .flatMap((pods) => podFlows(pods, hop))
  })
}
