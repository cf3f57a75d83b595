// A rule about printed commands: an operator runs them as root, and names of interfaces, paths and nodes come from outside.
// A command with a variable part therefore has the tag `sh` or is a list of words for `shellCommand`, and is never a plain
// template or a sum.
import { isParsed, type Rule } from './house-rules.ts'
import { lineAt, type SourceFile, type SyntaxNode, syntaxTree, walk } from './source-tree.ts'

/** What stands for a part of a text: any value, a result of `shellCommand`, a result of `shellWord`. */
const VALUE = '§'
const COMMAND = '¶'
const WORD = '¤'

/** How commands start. A program whose name is also a word of prose counts only with an option or a subcommand. */
const STARTS = [
  'ip (?:-[\\w-]+ |§)*(?:link|addr(?:ess)?|route|neigh(?:bour)?|rule|netns|tuntap)',
  'nft (?:add|insert|delete|list|flush)',
  'bridge (?:fdb|link)',
  'wg (?:show|set)',
  'flannelette (?:add-member|attach|cleanup|config|doctor|init|join|lab|leave|migrate|ping|run|status|token|trace|why)',
  '(?:docker|podman) (?:exec|network|rm|run)',
  '(?:aws ec2|gcloud compute)',
  '(?:bridge|cat|conntrack|cp|curl|df|ip|ip6?tables[\\w-]*|ln|ls|mount|mv|nc|ping|sed|ss|tail|tar|tc|tshark)(?= -)',
  '(?:apt-get|chmod|chown|crictl|etcdctl|ethtool|firewall-cmd|helm|journalctl|kill|kubectl|mkdir|modprobe|nmcli)',
  '(?:nsenter|rm|rmdir|sysctl|systemctl|tcpdump|tracepath|uci|ufw)',
]
/** Words of prose, which end a command. */
const PROSE = '(?:and|as|at|cannot|checks|does|failed|first|for|has|in|is|lists|on|or|says|the|there|was|with)(?!\\S)'
/** An argument that does not end the clause, and is no syntax of the shell. */
const ARGUMENT = `(?!${PROSE}|[#(|<>&])\\S*[^\\s;:,\`")]`
const PASTED = new RegExp(`(?<![\\w/.-])(?:${STARTS.join('|')})(?: ${ARGUMENT})* (?!\\()\\S*[${VALUE}${WORD}]`)
/** A value as a further argument of a finished command, or a quoted word inside quotes. */
const APPENDED = new RegExp(`${COMMAND} (?:-\\S+ )*(?!\\()\\S*${VALUE}|'[${COMMAND}${WORD}]'`)

/** Constants of the sources are not variable. */
const CONSTANT = /^[A-Z][A-Z0-9_]+$/

export const commandsAreWordLists: Rule = (files) =>
  files.filter((file) => file.path.startsWith('src/') && isParsed(file)).flatMap(complaintsAbout)

function complaintsAbout(file: SourceFile): string[] {
  const lines = new Set<number>()
  // `sh` quotes its values, and test/step-commands.test.ts checks its templates.
  const marked = new Set(commandTemplates(file).map(({ quasi }) => quasi))
  walk(syntaxTree(file), (node) => {
    if ((isPasted(node) && !marked.has(node)) || mapsShellWord(node)) lines.add(lineAt(file.text, node.start))
  })
  return [...lines].map((line) => `${file.path}:${line}: write this command with the tag sh`)
}

/** Returns the templates of a file that have the tag `sh`. */
export function commandTemplates(file: SourceFile): SyntaxNode[] {
  const templates: SyntaxNode[] = []
  walk(syntaxTree(file), (node) => {
    if (node.type === 'TaggedTemplateExpression' && (node.tag as SyntaxNode).name === 'sh') templates.push(node)
  })
  return templates
}

function isPasted(node: SyntaxNode): boolean {
  if (node.type !== 'TemplateLiteral' && node.type !== 'BinaryExpression') return false
  const text = outlineOf(node)
  return PASTED.test(text) || APPENDED.test(text)
}

/** Returns the text of an expression, with one sign for each part that is not literal. */
function outlineOf(node: SyntaxNode): string {
  if (node.type === 'Literal') return String(node.value)
  if (node.type === 'Identifier' && CONSTANT.test(String(node.name))) return 'CONSTANT'
  if (node.type === 'BinaryExpression' && node.operator === '+') {
    return outlineOf(node.left as SyntaxNode) + outlineOf(node.right as SyntaxNode)
  }
  if (node.type === 'TemplateLiteral') {
    const values = (node.expressions as SyntaxNode[]).map(outlineOf)
    const texts = node.quasis as { readonly value: { readonly cooked: string } }[]
    return texts.map(({ value }, index) => value.cooked + (values[index] ?? '')).join('')
  }
  const called = node.type === 'CallExpression' ? (node.callee as SyntaxNode).name : undefined
  if (called === 'shellCommand') return COMMAND
  return called === 'shellWord' ? WORD : VALUE
}

/** Finds `words.map(shellWord)`, which is a second function that prints a command. */
function mapsShellWord(node: SyntaxNode): boolean {
  return node.type === 'CallExpression' && (node.arguments as SyntaxNode[]).some(({ name }) => name === 'shellWord')
}
