// The steps of `init`, `join` and `add-member` for a host with ufw or firewalld. A firewall that refuses a rule fails no command.

import { inOneLine, messageAndRemedy } from '../../base/errors.ts'
import { mainProgram } from '../../base/own-program.ts'
import { steps } from '../../base/remedy.ts'
import { readSubnetEnv } from '../../cni/delegate-config.ts'
import type { RunOptions } from '../../config/options.ts'
import { readRuleset } from '../../host/firewall/verdict/read-ruleset.ts'
import { keepsFirewall, readChoices } from '../../model/state/setup-choices.ts'
import { KnownMembers } from '../../model/state/store-members.ts'
import { findContainerDropCauses } from '../../tools/doctor/container-firewall.ts'
import type { HostRoles } from '../../tools/doctor/needed-flows.ts'
import { exclusively } from '../changes/record.ts'
import type { Report } from '../changes/report.ts'
import { type ClosedPort, closedTo } from '../closed-ports.ts'
import { chosenFirewall, removeRules, updateRules } from '../firewall/keep-firewall.ts'
import { flowsToOpen } from '../firewall/wanted-passages.ts'
import { Foreground } from '../services/foreground.ts'
import { FIREWALL_SERVICE } from '../services/service.ts'
import { firewallUnit } from '../services/units.ts'
import type { SetupRun } from './setup-run.ts'

/** Adds the rules that the running node needs now. @param memberPort the port of a member that this host is about to start */
export async function openFirewall(setup: SetupRun, memberPort?: number): Promise<HostRoles | null> {
  const { report, signal } = setup.request
  const firewall = chosenFirewall(setup.choices)
  if (firewall === null) return null
  if (!keepsFirewall(setup.previousChoices)) setup.onUndo(() => removeRules(report))
  return updateRules(firewall, setup.options.run, report, memberPort).catch((error: unknown) => {
    signal.throwIfAborted()
    return warnOfMissingRules(error, report)
  })
}

/** Opens the port of the members to a new learner at once. The daemon lists the members only every few seconds. */
export async function admitLearner(url: string, node: RunOptions, report: Report): Promise<void> {
  const firewall = chosenFirewall(readChoices())
  if (firewall === null) return
  new KnownMembers(node.stateDirectory).write({ learners: [url] })
  await exclusively(() => updateRules(firewall, node, report)).catch((error: unknown) =>
    warnOfMissingRules(error, report),
  )
}

function warnOfMissingRules(error: unknown, report: Report): null {
  const { message, remedy } = messageAndRemedy(error)
  report.warn(steps(`cannot add the rules to the firewall: ${message}`, remedy, 'The rules then follow by themselves.'))
  return null
}

/** Adds the rules, and starts the service that keeps them current. Resolves with what other rules still close. */
export async function manageFirewall(setup: SetupRun): Promise<ClosedPort[]> {
  const { services } = setup
  if (!keepsFirewall(setup.choices)) return []
  const roles = await openFirewall(setup)
  const argv = [process.execPath, mainProgram(), 'keep-firewall']
  const service = { name: FIREWALL_SERVICE, argv, variables: {}, user: null, isAuxiliary: true }
  if (!(services instanceof Foreground) || services.hasChildren) {
    await setup.start(service, () => firewallUnit(service))
  }
  if (roles === null) return []
  // The daemon restores its own rules for forwarded packets a moment after a reload of the firewall.
  const ofHost = flowsToOpen(roles).filter(({ packet, isForLater }) => packet.direction !== 'forward' && !isForLater)
  return closedTo(ofHost, await readRuleset())
}

/** Prints the rules that containers need in a firewall that the operator manages. */
export async function warnOfContainerRules({ options, request: { report } }: SetupRun): Promise<void> {
  const { stateDirectory, subnetFile } = options.run
  try {
    const dropCauses = await findContainerDropCauses(stateDirectory, readSubnetEnv(subnetFile).ipMasq)
    for (const { message, remedy } of dropCauses) report.warn(steps(message, remedy))
  } catch (error) {
    report.warn(`cannot check the firewall: ${inOneLine(error)}`)
  }
}
