// Why a name below any.internal leads to no container. doctor, `why` and the trace say the same.
import { FIRST_HOST, placeholder, type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { namedFew, sanitize } from '../../../base/text.ts'
import type { HostFault } from '../../../host/faults/fault.ts'
import type { ReportedHost, ReportedName } from '../../../names/name-report.ts'

export function hostText({ name, address, isThisHost }: ReportedHost): string {
  if (name === null) return isThisHost ? 'this host' : `the host of ${address}`
  return sanitize(name) + (isThisHost ? ' (this host)' : '')
}

/** @param names for the sentence; all have this owner and these rivals */
export function contestFault(names: readonly string[], { owner, rivals }: ReportedName): HostFault {
  const subject = namedFew(names)
  const others = namedFew(rivals.map(hostText))
  const silent = (owner === null ? rivals : [owner]).find(({ responds }) => !responds)
  const removal = silent !== undefined && removalStep(silent)
  if (owner === null) {
    return {
      cause: `containers on ${others} claim ${subject}, and none of these hosts has the name, so lookups fail`,
      remedy: steps('Remove or rename the container on all hosts but one. A stopped container counts too.', removal),
    }
  }
  return {
    cause: `containers on ${hostText(owner)} and on ${others} claim ${subject}; ${hostText(owner)} has the name, so only its container gets requests`,
    remedy: steps(
      `To move the name, remove or rename the container on ${hostText(owner)}, even if it is stopped. To keep both containers, rename one of them.`,
      removal,
    ),
  }
}

export function silentOwnerFault(names: readonly string[], owner: ReportedHost): HostFault {
  const host = hostText(owner)
  return {
    cause: `the name service of ${host} does not respond, so connections to ${namedFew(names)} fail`,
    remedy: steps(
      step(`If ${host} is up, find out what is wrong there.`, sh`flannelette doctor`, host),
      removalStep(owner),
    ),
  }
}

function removalStep(host: ReportedHost): Remedy {
  return step(
    `If ${hostText(host)} is gone for good, remove it. That frees its names.`,
    sh`flannelette remove-node ${host.name ?? placeholder('NODE')}`,
    FIRST_HOST,
  )
}
