// A rule about printed commands: an operator runs them as root, and names of interfaces, paths and nodes come from outside.
import type { Rule } from './house-rules.ts'

const PROGRAMS = [
  'ip (?:-[\\w-]+ )*(?:link|address|route|neigh|rule|netns)',
  '(?:ethtool|tcpdump|tc|nsenter|journalctl|ip6?tables[\\w-]*|rm|ls|cat|mkdir) -',
  '(?:sysctl|kubectl|etcdctl|systemctl|chmod|chown|mkdir|nmcli|firewall-cmd|ufw) ',
  'flannelette (?:ping|why|doctor|status|trace|cleanup|run|config check) ',
]
const OUTSIDE_NAME = '[\\w.?]*(?:name|device|interface|path|directory|file|chain|setting|word|key)'
/** A program, the rest of its clause within one literal, and a name that is inserted as it is. */
const UNQUOTED = new RegExp(
  `(?<![\\w/.-])(?:${PROGRAMS.join('|')})(?:(?![;:,] | (?:and|is|or|has|the) )[^\`\\n])*?\\$\\{(${OUTSIDE_NAME})\\}`,
  'gi',
)

/** Lab and bench choose or validate their names, and the bundle runs its commands without a shell. */
export const commandsQuoteNames: Rule = (files) =>
  files
    .filter(({ path }) => /^src\/(?!lab\/|tools\/doctor\/bundle).*\.ts$/.test(path))
    .flatMap(({ path, text }) =>
      [...text.matchAll(UNQUOTED)].map(
        ({ 1: name, index }) => `${path}:${text.slice(0, index).split('\n').length}: wrap ${name} in shellWord()`,
      ),
    )
