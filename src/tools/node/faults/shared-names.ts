// Why a name below any.internal leads to no container. doctor, `why` and the trace say the same.

import { FIRST_HOST, placeholder, type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { namedFew, sanitize } from '../../../base/text.ts'
import type { HostFault } from '../../../host/faults/fault.ts'
import type { ReportedHost, ReportedName } from '../../../names/name-report.ts'
import { sharedLabelOf } from '../../../names/stable-range.ts'

export function hostText({ name, address, isThisHost }: ReportedHost): string {
  if (name === null) return isThisHost ? 'this host' : `the host of ${address}`
  return sanitize(name) + (isThisHost ? ' (this host)' : '')
}

/** @param names for the sentence; all have this owner and these rivals */
export function contestFault(names: readonly string[], { owner, rivals }: ReportedName): HostFault {
  const subject = namedFew(names)
  const others = namedFew(rivals.map(hostText))
  const heir =
    rivals.length === 1 ? hostText({ ...rivals[0]!, isThisHost: false }) : 'the host that should have the name'
  if (owner !== null) {
    const first = hostText(owner)
    return {
      cause: `containers on ${first} and on ${others} claim ${subject}; ${first} has the name, so only its container gets requests for it`,
      remedy: steps(
        `If that is right, remove or rename the container on ${others}, unless clients use only its name with a host.`,
        owner.responds
          ? `To move the name instead, first remove the container on ${first}, and copy its data.`
          : removalStep(owner),
        recreation(names, heir, 'Then create the other container again.'),
      ),
    }
  }
  if (rivals.every(({ isBarred }) => isBarred)) {
    return {
      cause: `no host has ${subject}, so connections fail; the container on ${others} was created while another host had the name, and does not inherit it`,
      remedy: steps(
        'Start the container again on the host that had the name.',
        recreation(names, heir, 'Or, if the other container has the right data, move the name by creating it again.'),
      ),
    }
  }
  const silent = rivals.find(({ responds }) => !responds)
  return {
    cause: `containers on ${others} claim ${subject}, and no host has taken the name yet, so connections fail`,
    remedy: steps(
      'If that lasts, remove or rename the container on all hosts but one. A stopped container counts too.',
      silent !== undefined && removalStep(silent),
    ),
  }
}

/** Only Compose can create a container again by itself. podman-compose cannot replace one on which another depends. */
function recreation(names: readonly string[], host: string, lead: string): Remedy {
  const services = names.map((name) => sharedLabelOf(name)?.split('.') ?? []).filter(({ length }) => length === 2)
  if (services.length === 0) return `${lead} To do so, remove it on ${host}, and repeat the command that started it.`
  const [service, project] = services.length === 1 ? services[0]! : [placeholder('SERVICE'), undefined]
  const directory = `the directory of ${project === undefined ? 'its project' : `the project ${project}`}`
  return steps(
    step(
      `${lead} With Docker, do that in ${directory}.`,
      sh`docker-compose up -d --no-deps --force-recreate ${service!}`,
      host,
    ),
    step(
      "With Podman, use this, and afterwards start the project's other services of that host again.",
      sh`podman-compose down && podman-compose up -d ${service!}`,
      host,
    ),
  )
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
