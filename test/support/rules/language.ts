// The words of the project as a house rule: plain English of network engineers, in code, messages, tests and documents.
// docs/contributing.md explains it.
import type { Rule } from './house-rules.ts'
import { lineAt, type SourceFile } from './source-tree.ts'

/** Words that a reader would have to learn, and the field's words for the same. */
export interface Replaced {
  /**
   * Regular expression without regard to case. Identifiers are split at capitals, underscores and hyphens, so
   * `foreign routes?` also finds `ForeignRoute`, `FOREIGN_ROUTE` and `foreign-routes`; a space matches a line break too.
   */
  readonly words: string
  readonly instead: string
  /** A text that the rule must find, and that no other row finds. */
  readonly planted: string
}

const ACTOR = 'name the actor: the kernel, the daemon, another process, the operator, a peer'

/** Words of prose and parts of identifiers. */
export const REPLACED_WORDS: readonly Replaced[] = [
  {
    words: '(?:some|any|every|no)body|some ?one else|anyone|everyone|who(?:m)?ever',
    instead: ACTOR,
    planted: 'nobody',
  },
  { words: '(?:of|by|for|from|to|what|which) others', instead: ACTOR, planted: 'a rule of others' },
  { words: 'lately', instead: 'recently, or the time span', planted: 'packets lost lately' },
  { words: 'anew', instead: 'again', planted: 'written anew' },
  { words: 'by now', instead: 'say when, or leave it out', planted: 'the subnet is taken by\n// now' },
  { words: 'of (?:its|their|our|his) own', instead: 'its own …, a separate …', planted: 'a device of its own' },
  { words: '(?:that|what|this|s|is|are) (?:is|are) none', instead: 'is not a …', planted: 'an address that is none' },
  {
    words: 'comes? to (?:nothing|here|two|rest|the same)',
    instead: 'results in, amounts to',
    planted: 'what comes to rest',
  },
  { words: 'seats?', instead: 'instance, instance registry', planted: 'takeSeat()' },
  { words: 'doorbells?|bells?', instead: 'wake-up fd (eventfd), or route monitor', planted: 'Doorbell' },
  { words: 'look ?outs?|change ?watch', instead: 'reconciler', planted: 'class KernelLookout' },
  {
    words: '(?:a|the|each|every|next|first|last|no|one|another|this) look(?! ?up)',
    instead: 'check, resync',
    planted: 'at the next look',
  },
  { words: 'naps?|stand ?still', instead: 'stall, suspend', planted: 'NapWatch' },
  {
    words: '(?:ipv[46]|lease|peer|each|both|other|one|two|wide|narrow) hal(?:f|ves)',
    instead: 'address family, subnet',
    planted: 'its IPv6 half',
  },
  { words: 'movers?', instead: 'packet loop', planted: 'MoverContact' },
  { words: 'mourn\\w*|tended|dressed', instead: 'onWorkerDeath, watched, configured', planted: 'TendedDevice' },
  { words: 'alike|likeness', instead: 'identical, flow cache', planted: 'alike packets' },
  { words: 'gso trust|offload work', instead: 'TunGsoSupport, SoftwareOffload', planted: 'GsoTrust' },
  { words: 'take hop', instead: 'decrementTtl', planted: 'takeHop(view)' },
  {
    words: 'open checksums?|checksums? (?:is |are |left |stays )?open',
    instead: 'partial checksum',
    planted: 'openChecksum',
  },
  { words: '(?<!one )pieces?', instead: 'segment, part', planted: 'each piece' },
  { words: 'trains?', instead: 'GSO batch, on receive GRO batch', planted: 'receiveTrain' },
  { words: 'strangers?', instead: 'unknown source', planted: 'STRANGERS_KEPT' },
  { words: 'offenders?', instead: 'rejected source', planted: 'the last offender' },
  {
    words: '(?:engine|worker|lease|clean|balanced|merge|in the|own|no) books?|ledgers?',
    instead: 'counters, allocations',
    planted: 'EngineBooks',
  },
  { words: 'kept (?:leases?|config|table|subnets?|raw|at)', instead: 'persisted', planted: 'KeptLease' },
  { words: 'left behind|abandoned|former', instead: 'stale, previous', planted: 'what a former run left' },
  {
    words: 'meant daemon|daemon words|foreign words',
    instead: 'selectDaemon, daemon arguments, sanitize',
    planted: 'meantDaemon',
  },
  { words: 'unseen|host view', instead: 'unreadable, host access', planted: 'UNSEEN' },
  {
    words: 'foreign routes?|foreign in the way|foreign takes part',
    instead: 'conflicting route',
    planted: 'ForeignRouteWatch',
  },
  { words: 'peer ways?|ways? (?:of|for) peers?', instead: 'path', planted: 'PeerWay' },
  {
    words:
      'by way of|(?:on|in) (?:the|its|their) ways?|ways? back|the ways? (?:in|out|to|takes?|is|may|shrinks|serves|leads)',
    instead: 'path, through, direction',
    planted: 'a route by way of the peer',
  },
  { words: 'vtep outline|changeovers?', instead: 'NodePlan, VTEP takeover', planted: 'VtepOutline' },
  { words: 'outer numbers|addresses as numbers', instead: 'PeerIds', planted: 'outer addresses as numbers' },
  { words: 'rungs?|ladders?', instead: 'step, probe', planted: 'every rung holds' },
  { words: 'remarks?', instead: 'finding', planted: 'Remark' },
  { words: 'mend(?:s|ed|ing)?', instead: 'repair, restore', planted: 'mended within a second' },
  { words: 'rehears\\w*|referees?|wrestle\\w*', instead: 'say what happens', planted: 'rehearse' },
  { words: 'how is it', instead: 'check the node', planted: 'How is it?' },
  { words: 'lease holders?', instead: 'node that holds a lease, address of a lease', planted: 'is no lease holder' },
]

/** Identifiers, as they are written. */
export const REPLACED_NAMES: readonly Replaced[] = [
  {
    words: '\\b(?:hear|say|brief|goOn|tend|dress)\\(',
    instead: 'onMessage, post, resendState, resume, watch, configure',
    planted: 'port.hear(x)',
  },
  {
    words: '\\bcounted\\(|\\bresultPer\\b|\\blastResult\\b|\\bTurns\\b',
    instead: 'pluralize, memoize…, SerialQueue',
    planted: 'new Turns()',
  },
  {
    words: '\\b(?:NARROW|WIDE)_|\\b(?:wide|narrow)[A-Z]|[a-z](?:Wide|Narrow)\\b|\\b(?:add)?(?:Wide|Narrow)[A-Z]',
    instead: 'ipv6, ipv4',
    planted: 'WIDE_PREFIX',
  },
  {
    words: '[a-z](?:Place|Wishes|Parts)\\b|\\b[A-Z][a-zA-Z]*End\\b',
    instead: 'the plain noun, …Options, …Location',
    planted: 'ChainPlace',
  },
]

/** Names that other programs rely on: they keep their spelling. */
export const PROMISED: readonly { readonly text: RegExp; readonly why: string }[] = [
  {
    text: /(?<=["'`.])offenders\b|\boffenders(?=\??:|, | \})|doctor-offenders/g,
    why: 'field of status v1, check of doctor v1',
  },
  { text: /\bhost-view\b|doctor-host-view/g, why: 'check of doctor v1' },
  { text: /(?<=["'`.])unseen\b|\bunseen(?=: )/g, why: 'severity and field of doctor v1' },
  { text: /(?<=[.`])rungs\b|\brungs(?=: )/g, why: 'field of ping v1' },
  {
    text: /(?<=["'`]|(?:warn|info) )foreign-route(?:-gone)?(?=["'`:])|(?<=["'`])device-unseen(?=["'`])/g,
    why: 'events of the log',
  },
  { text: /`(?:seat-unguarded|kernel-device-anew|peer-way)`/g, why: 'events of version 0.1.0, in the upgrade steps' },
  { text: /\/run\/flannelette\/seats\b/g, why: 'directory that daemons of every version share' },
]

/** Files that name the refused words. */
const NAMES_REFUSED_WORDS = /^test\/(support\/rules\/language|language\.test)\.ts$/

export const wordsAreTheFields: Rule = (files) => files.flatMap(wordsOf)

function wordsOf(file: SourceFile): string[] {
  if (NAMES_REFUSED_WORDS.test(file.path)) return []
  const text = PROMISED.reduce((rest, { text: kept }) => rest.replace(kept, ''), file.text)
  return [
    ...findings(file.path, splitNames(text), WORD_PATTERNS),
    ...findings(file.path, text, NAME_PATTERNS),
    ...findings(file.path, splitNames(file.path), WORD_PATTERNS),
  ]
}

interface Pattern {
  readonly pattern: RegExp
  readonly instead: string
}

/** Between two words of a phrase: the end of a line of a comment, of a quotation or of a list counts as a space. */
const GAP = '[\\s/*#>-]'

const WORD_PATTERNS: readonly Pattern[] = REPLACED_WORDS.map(({ words, instead }) => {
  const phrase = words.replaceAll(' ?', `${GAP}*`).replaceAll(' ', `${GAP}+`)
  return { pattern: new RegExp(`\\b(?:${phrase})\\b`, 'gi'), instead }
})
const NAME_PATTERNS: readonly Pattern[] = REPLACED_NAMES.map(({ words, instead }) => {
  return { pattern: new RegExp(words, 'g'), instead }
})

function findings(path: string, text: string, patterns: readonly Pattern[]): string[] {
  return patterns.flatMap(({ pattern, instead }) =>
    [...text.matchAll(pattern)].map(
      ({ 0: found, index }) => `${path}:${lineAt(text, index)}: "${found.replace(/\s+/g, ' ')}" → ${instead}`,
    ),
  )
}

/** `takeHop` as `take Hop`, `NAP_MS` as `NAP MS`; no line moves. */
function splitNames(text: string): string {
  return text
    .replace(/([a-z0-9])([A-Z])/g, '$1 $2')
    .replace(/([A-Z])((?!Pv)[A-Z][a-z])/g, '$1 $2')
    .replaceAll('_', ' ')
}
