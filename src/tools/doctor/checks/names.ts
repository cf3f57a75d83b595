// The checks of container names. A setup that may be intended gets a note, because a warning would fail `--strict`.

import { type Command, prefixed, type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { namedFew, pluralize, sanitize } from '../../../base/text.ts'
import { installRemedy } from '../../../host/command.ts'
import { describeHolder, describeRecordedHolder, takePortRemedy } from '../../../names/port-conflict.ts'
import { error, type Finding, ok, shownNote, unreadable, warning } from '../../node/finding.ts'
import { answersBy } from '../evidence.ts'
import type { Facts } from '../facts.ts'
import type { NameFacts, Question, ServiceFacts } from '../read-names.ts'

const MAX_SHOWN_ALIASES = 5
const MAX_NAMES_CHARACTERS = 200
const MAX_SHOWN_REFUSALS = 20
const ENABLE = sh`systemctl enable --now flannelette-names`
const RESTART = sh`systemctl restart flannelette-names`
const SHOW_LOG = sh`journalctl -u flannelette-names`
const PAGE = 'docs/containers.md#names-across-hosts'
const ADMIT = `Allow port 53 within the pod network (see ${PAGE}).`

const namedClients = (clients: readonly string[]): string => namedFew(clients.map((name) => sanitize(name)))
const hasFailed = ({ result }: Pick<Question, 'result'>): boolean => typeof result === 'string'

export function nameServers({ names, engine }: Pick<Facts, 'names' | 'engine'>): Finding[] {
  if (names?.problem !== undefined) return [unreadable(`the name servers could not be asked: ${names.problem}`)]
  const service = names?.service
  const portFinding = names && findPortFault(names, engine)
  if (!service) return portFinding ? [portFinding] : []
  const { address, questions, missing } = service
  if (address === null) {
    const remedy =
      'In the network config, set Backend.Type to a backend with a tunnel, and restart all daemons. The closest to "host-gw" is "vxlan" with Backend.DirectRouting set to true.'
    return [error('names of containers need a tunnel device, and the backend of this network has none', remedy)]
  }
  if (portFinding?.severity === 'error') return [portFinding]
  const failed = questions.filter(hasFailed)
  const isDown = failed.some(({ clients }) => clients.length === 0)
  const findings = failed
    .filter(({ clients, server }) => clients.length > 0 && !(isDown && server === address))
    .map((question) => clientFinding(question, service))
  if (isDown) findings.unshift(deadServerFinding(service, names.isEnabled))
  // A copy of an earlier script has other rules, and a finding of its own.
  else if (missing.length > 0 && names.copies.length === 0) {
    findings.push(missingNamesFinding(service, engine))
  }
  // A firewall may explain a failed query, but never a busy port.
  const all = [
    ...findings.map((finding) => ({ ...finding, causes: ['pods-dns'] })),
    ...(portFinding ? [portFinding] : []),
  ]
  return all.length > 0 ? all : [ok('the name server of the containers responds')]
}

/** The other program responds at the address of the name server, so a response alone proves nothing. */
function findPortFault({ conflict, service, isEnabled }: NameFacts, engine: Facts['engine']): Finding | null {
  const reload = conflict?.blocksPodman && resumePodman(engine)
  if (service?.isExpected && (!service.isListening || service.missing.length > 0)) {
    const start = startCommand(service, isEnabled)
    const effect = 'no container name resolves through this host'
    if (conflict !== undefined) {
      const remedy = steps(conflict.cure, takePortRemedy(conflict.holder.program, start), reload)
      return error(`${describeHolder(conflict.holder)}, so ${effect}`, remedy)
    }
    const { recordedHolder } = service
    if (recordedHolder !== null) {
      return error(
        `${effect}: ${describeRecordedHolder(recordedHolder)}`,
        takePortRemedy(recordedHolder.program, start),
      )
    }
  }
  if (!conflict?.blocksPodman) return null
  const effect = "Podman's resolver cannot start, and at a boot it may take the port first"
  return warning(`${describeHolder(conflict.holder)}, so ${effect}`, steps(conflict.cure, reload))
}

/** Podman 4 runs a container without its resolver. Podman 5 fails to start the container. */
function resumePodman(engine: Facts['engine']): Remedy {
  const failed = (engine?.containers ?? []).filter(({ hasFailedToStart }) => hasFailedToStart).map(({ name }) => name)
  return steps(
    step("Start Podman's resolver.", sh`podman network reload --all`),
    failed.length > 0 && step('Start the containers that Podman could not start.', sh`podman start ${failed}`),
  )
}

function startCommand({ hasUnit }: ServiceFacts, isEnabled: boolean): Command {
  if (!hasUnit) return sh`flannelette names`
  return isEnabled ? RESTART : ENABLE
}

function missingNamesFinding({ address, missing, hasUnit }: ServiceFacts, found: Facts['engine']): Finding {
  const message = `the name server ${address} does not resolve ${namedFew(missing.map(({ name }) => name))} to the running container`
  if (found?.isRecorded === false) {
    const setUp = sh`flannelette ${`${found.engine.program}-network`}`
    return error(
      `${message}, because it asks ${found.engine.name} only after \`${setUp.line}\` has run`,
      step(`Connect ${found.engine.name} to this node.`, setUp),
    )
  }
  if (!hasUnit) return error(message, 'Read the output of the running `names` command, and then restart that command.')
  return error(
    message,
    steps(
      step('Read the log of the name server.', SHOW_LOG),
      step('Then restart the name server.', sh`flannelette names --restart`),
    ),
  )
}

function deadServerFinding(service: ServiceFacts, isEnabled: boolean): Finding {
  const { address, questions, hasDnsmasq, hasUnit } = service
  const own = questions.filter(({ server }) => server === address)
  const clients = own.flatMap((question) => question.clients)
  const effect =
    clients.length > 0 ? `${namedClients(clients)} cannot resolve any name` : 'no container name on this host resolves'
  const message = `the name server ${address} does not respond, so ${effect}`
  // The kernel refuses a query to a port that no program has.
  if (own.some(({ clients, result }) => clients.length === 0 && result === 'silent')) {
    const restart = hasUnit
      ? step('Restart the name server.', RESTART)
      : step('Stop the name server, and start it again.', sh`flannelette names`)
    return error(
      message,
      steps(prefixed('If this host has a firewall, ', ADMIT), prefixed('Otherwise, dnsmasq hangs. ', restart)),
    )
  }
  const start = step('Start the name server.', startCommand(service, isEnabled))
  if (!hasDnsmasq) return error(`${message}; dnsmasq is missing`, steps(installRemedy('dnsmasq'), start))
  return error(message, steps(hasUnit && isEnabled && step('Read the log to see why it stopped.', SHOW_LOG), start))
}

function clientFinding({ server, clients, peer }: Question, service: ServiceFacts): Finding {
  const { address, isExpected } = service
  const message = `the name server ${sanitize(server)} does not respond to ${namedClients(clients)}`
  if (server === address) return error(`${message}, although it responds to this host`, ADMIT)
  if (peer !== undefined && !isExpected) {
    const check = step('Find out why that name server does not respond.', sh`flannelette doctor`, peer)
    return error(`${message}; that server belongs to ${sanitize(peer)}`, check)
  }
  const start = isExpected ? null : step('Start the name server of this node.', startCommand(service, false))
  return error(
    `${message}; this node's name server is ${address}`,
    steps(
      start,
      `Set dns: [${address}] for these containers in the Compose file, or run them with --dns ${address}. Then create the containers again.`,
    ),
  )
}

/** A host may run without names on purpose. Another check reports a peer that is silent altogether. */
export function peerNameServers(facts: Facts): Finding[] {
  const responses = answersBy('subnet', facts)
  const asked = (facts.names?.service?.peers ?? []).filter(({ subnet }) => responses.get(subnet) !== false)
  const failed = asked.filter(hasFailed)
  if (failed.length === 0)
    return asked.length === 0 ? [] : [ok(`the name servers of ${pluralize(asked.length, 'peer')} respond`)]
  const hosts = namedFew(failed.map(({ name }) => sanitize(name)))
  const remedy = steps(
    `Unless that is intended, allow port 53 within the pod network on that host (see ${PAGE}).`,
    step('Then start its name server.', ENABLE, 'that host'),
  )
  return [shownNote(`no name server responds on ${hosts}, so the containers there have no names`, remedy)]
}

export function refusedNames({ names }: Pick<Facts, 'names'>): Finding[] {
  const refused = names?.service?.refused ?? []
  const findings = refused.slice(0, MAX_SHOWN_REFUSALS).map(({ message, remedy }) => shownNote(message, remedy))
  if (refused.length <= MAX_SHOWN_REFUSALS) return findings
  const message = `${refused.length - MAX_SHOWN_REFUSALS} more names are refused`
  return [...findings, shownNote(message, step('List all refused names.', SHOW_LOG))]
}

export function namesCopy({ names }: Pick<Facts, 'names'>): Finding[] {
  if (!names || names.copies.length === 0) return []
  const message = `a local copy overrides the packaged flannelette-names, and gets none of its fixes: ${names.copies.join(', ')}`
  const removal = step('Unless you have edited the copy, remove it.', sh`rm ${names.copies}`)
  const usePackage = names.isEnabled
    ? step("Then switch to the package's unit.", sh`systemctl reenable flannelette-names && ${RESTART}`)
    : step('Then reload systemd.', sh`systemctl daemon-reload`)
  return [shownNote(message, steps(removal, usePackage))]
}

/** Compose makes the name of a service an alias on each of its networks, and the engine resolves it to all that have it. */
export function sharedAliases({ engine }: Pick<Facts, 'engine'>): Finding[] {
  const projectsByAlias = new Map<string, Set<string | null>>()
  for (const container of engine?.containers ?? []) {
    if (container.addresses.length === 0) continue
    for (const alias of [container.name, ...container.aliases].map((name) => name.toLowerCase())) {
      projectsByAlias.set(alias, (projectsByAlias.get(alias) ?? new Set()).add(container.project))
    }
  }
  const shared = [...projectsByAlias].filter(([, projects]) => projects.size > 1)
  return shared.slice(0, MAX_SHOWN_ALIASES).map(([alias, projects]) => {
    const owners = [...projects].map((project) => (project === null ? 'a container without one' : project)).sort()
    const list = sanitize(owners.join(', '), MAX_NAMES_CHARACTERS)
    const message = `on the network "flannelette", the name ${sanitize(alias)} resolves to containers of several Compose projects: ${list}`
    const remedy = `Use SERVICE.PROJECT.HOST.internal in the clients (see ${PAGE}), or give the services different names.`
    return shownNote(message, remedy)
  })
}
