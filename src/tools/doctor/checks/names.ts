// The checks of container names. A setup that may be intended gets a note, because a warning would fail `--strict`.
import { shellCommand } from '../../../base/shell-command.ts'
import { namedFew, pluralize, sanitize } from '../../../base/text.ts'
import { installRemedy } from '../../../host/command.ts'
import { error, type Finding, ok, shownNote, unreadable } from '../../node/finding.ts'
import { answersBy } from '../evidence.ts'
import type { Facts } from '../facts.ts'
import type { Question, ServiceFacts } from '../read-names.ts'

const MAX_SHOWN_ALIASES = 5
const MAX_NAMES_CHARACTERS = 200
const MAX_SHOWN_REFUSALS = 20
const ENABLE = 'systemctl enable --now flannelette-names'
const PAGE = 'docs/containers.md#names-across-hosts'
const ADMIT = `admit port 53 within the pod network (${PAGE})`

const namedClients = (clients: readonly string[]): string => namedFew(clients.map((name) => sanitize(name)))
const hasFailed = ({ result }: Pick<Question, 'result'>): boolean => typeof result === 'string'

export function nameServers({ names, engine }: Pick<Facts, 'names' | 'engine'>): Finding[] {
  if (names?.problem !== undefined) return [unreadable(`the name servers could not be asked: ${names.problem}`)]
  const service = names?.service
  if (!service) return []
  const { address, questions, missing } = service
  if (address === null) {
    const remedy = 'use a backend with a tunnel; in place of host-gw, that is vxlan with DirectRouting'
    return [error('names of containers need a tunnel device, and the backend of this network has none', remedy)]
  }
  const failed = questions.filter(hasFailed)
  const isDown = failed.some(({ clients }) => clients.length === 0)
  const findings = failed
    .filter(({ clients, server }) => clients.length > 0 && !(isDown && server === address))
    .map((question) => clientFinding(question, address))
  if (isDown) findings.unshift(deadServerFinding(service, names.isEnabled))
  // A copy of an earlier script has other rules, and a finding of its own.
  else if (missing.length > 0 && names.copies.length === 0) {
    findings.push(missingNamesFinding(service, engine))
  }
  return findings.length > 0 ? findings : [ok('the name server of the containers responds')]
}

function missingNamesFinding({ address, missing, hasUnit }: ServiceFacts, found: Facts['engine']): Finding {
  const message = `the name server ${address} does not resolve ${namedFew(missing.map(({ name }) => name))} to the running container`
  if (found?.isRecorded === false) {
    const setUp = `flannelette ${found.engine.program}-network`
    return error(`${message}, because it asks ${found.engine.name} only after ${setUp}`, `run: ${setUp}`)
  }
  const restart = 'read journalctl -u flannelette-names, then run: flannelette names --restart'
  return error(message, hasUnit ? restart : 'read the log of flannelette names, and start it again')
}

function deadServerFinding({ address, questions, hasDnsmasq, hasUnit }: ServiceFacts, isEnabled: boolean): Finding {
  const own = questions.filter(({ server }) => server === address)
  const clients = own.flatMap((question) => question.clients)
  const effect = clients.length > 0 ? `${namedClients(clients)} can resolve no name` : 'no name of this host resolves'
  const message = `the name server ${address} does not respond, so ${effect}`
  // The kernel refuses a query to a port that no program has.
  if (own.some(({ clients, result }) => clients.length === 0 && result === 'silent')) {
    const restart = hasUnit ? 'run: systemctl restart flannelette-names' : 'start flannelette names again'
    return error(message, `if this host has a firewall, ${ADMIT}; otherwise dnsmasq hangs, so ${restart}`)
  }
  let start = 'run: flannelette names'
  if (hasUnit) start = `run: ${isEnabled ? 'systemctl restart flannelette-names' : ENABLE}`
  if (!hasDnsmasq) return error(`${message}; dnsmasq is missing`, `${installRemedy('dnsmasq')}; then ${start}`)
  if (hasUnit && isEnabled) start = `journalctl -u flannelette-names says why; to start it, ${start}`
  return error(message, start)
}

function clientFinding({ server, clients }: Question, address: string): Finding {
  const message = `the name server ${sanitize(server)} does not respond to ${namedClients(clients)}`
  if (server === address) return error(`${message}, although it responds to this host`, ADMIT)
  return error(`${message}; that of this node is ${address}`, `set dns: [${address}], and create the containers again`)
}

/** A host may run without names on purpose. Another check reports a peer that is silent altogether. */
export function peerNameServers(facts: Facts): Finding[] {
  const responses = answersBy('subnet', facts)
  const asked = (facts.names?.service?.peers ?? []).filter(({ subnet }) => responses.get(subnet) !== false)
  const failed = asked.filter(hasFailed)
  if (failed.length === 0)
    return asked.length === 0 ? [] : [ok(`the name servers of ${pluralize(asked.length, 'peer')} respond`)]
  const hosts = namedFew(failed.map(({ name }) => sanitize(name)))
  const remedy = `unless that is intended, on that host ${ADMIT}, and run: ${ENABLE}`
  return [shownNote(`no name server responds on ${hosts}, so the containers there have no names`, remedy)]
}

export function refusedNames({ names }: Pick<Facts, 'names'>): Finding[] {
  const refused = names?.service?.refused ?? []
  const findings = refused.slice(0, MAX_SHOWN_REFUSALS).map(({ message, remedy }) => shownNote(message, remedy))
  if (refused.length <= MAX_SHOWN_REFUSALS) return findings
  const message = `${refused.length - MAX_SHOWN_REFUSALS} more names are refused`
  return [...findings, shownNote(message, 'list them with journalctl -u flannelette-names')]
}

export function namesCopy({ names }: Pick<Facts, 'names'>): Finding[] {
  if (!names || names.copies.length === 0) return []
  const message = `a copy hides flannelette-names of the package, and gets none of its fixes: ${names.copies.join(', ')}`
  const restart = ['systemctl reenable flannelette-names', 'systemctl restart flannelette-names']
  const commands = [shellCommand('rm', ...names.copies), ...(names.isEnabled ? restart : ['systemctl daemon-reload'])]
  return [shownNote(message, `unless you have edited it, run: ${commands.join(' && ')}`)]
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
    const message = `on the network flannelette, the name ${sanitize(alias)} leads to containers of several Compose projects: ${list}`
    const remedy = `let clients use SERVICE.PROJECT.HOST.internal (${PAGE}), or give the services different names`
    return shownNote(message, remedy)
  })
}
