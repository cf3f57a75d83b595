// The house rules as functions from files to complaints. docs/contributing.md explains the rules.
import { WAIT_LIMIT_MS } from '../until.ts'
import { lineAt, type SourceFile, type SyntaxNode, syntaxTree, walk } from './source-tree.ts'

export type Rule = (files: readonly SourceFile[]) => string[]

const isCode = ({ path }: SourceFile): boolean => /\.(tsx?|mjs|cjs)$/.test(path)
export const isParsed = (file: SourceFile): boolean => isCode(file) && !file.path.endsWith('.as.ts')

function eachNode(
  files: readonly SourceFile[],
  complain: (node: SyntaxNode, file: SourceFile) => string | undefined,
): string[] {
  const found: string[] = []
  for (const file of files) {
    walk(syntaxTree(file), (node) => {
      const complaint = complain(node, file)
      if (complaint !== undefined) found.push(`${file.path}:${lineAt(file.text, node.start)}: ${complaint}`)
    })
  }
  return found
}

export const filesOpenWithAComment: Rule = (files) =>
  files
    .filter(isCode)
    .filter(({ text }) => !/^(#!.*\n)?(\/\/|\/\*)/.test(text))
    .map(({ path }) => `${path}: has no header comment`)

export const namesSayWhatIsInside: Rule = (files) =>
  files
    .filter(({ path }) => /(^|\/)(utils?|helpers?|common|types|misc)(\.|\/)/.test(path))
    .map(({ path }) => `${path}: a name that says nothing`)

/** Header offsets live in dataplane/wire and the relay's two formats; structures of the kernel in native code. */
const KNOWS_NO_OFFSET =
  /^(src\/(?!.*(\.native|\/relay\/(igmp|relay-message))\.ts$)|dataplane\/(driver|encap|engine|forwarding|worker|io\/memory)\/)/
const ACCESSOR = /^[gs]et(Big)?(Ui|I)nt(8|16|32|64)$/
const BYTES = /^(u8|bytes?|buf|buffer|packet|frame|datagram|view|mem|memory)$/i

export const offsetsLiveInWire: Rule = (files) =>
  eachNode(
    files.filter((file) => isParsed(file) && KNOWS_NO_OFFSET.test(file.path)),
    (node) => {
      const offset = offsetOf(node)
      return offset !== undefined && literalIn(offset) ? 'a literal header offset' : undefined
    },
  )

/** The expression that says where in a byte buffer `node` reads or writes. */
function offsetOf(node: SyntaxNode): SyntaxNode | undefined {
  if (node.type === 'CallExpression') {
    const callee = node.callee as SyntaxNode
    if (callee.type !== 'MemberExpression' || !ACCESSOR.test(nameOf(callee.property))) return undefined
    return (node.arguments as SyntaxNode[])[0]
  }
  if (node.type !== 'MemberExpression' || node.computed !== true) return undefined
  return BYTES.test(nameOf(node.object)) ? (node.property as SyntaxNode) : undefined
}

function literalIn(offset: SyntaxNode): boolean {
  if (offset.type === 'Literal') return typeof offset.value === 'number' && offset.value > 0
  if (offset.type !== 'BinaryExpression' || !['+', '-'].includes(String(offset.operator))) return false
  return [offset.left, offset.right].some((side) => literalIn(side as SyntaxNode))
}

/** The last name of an expression: `b` of `a.b` and of `a['b']`, `#b` without its hash. */
export function nameOf(expression: unknown): string {
  const node = expression as SyntaxNode
  if (node.type === 'Literal') return String(node.value)
  if (node.type === 'MemberExpression') return nameOf(node.property)
  return typeof node.name === 'string' ? node.name : ''
}

/** Names of values that hold text for operators. */
const SENTENCE = /^(why|reasons?|message|notes?|about|detail|sentence|remedy|warnings?|problem|cause)$/i
/** Files that parse messages of other programs and of the kernel. */
const READS_OTHER_PROGRAMS: readonly string[] = [
  'src/host/command.ts',
  'src/daemon/backend/kernel/vtep-device.ts',
  'src/daemon/backend/routes/peer-routes.ts',
  'src/daemon/store/etcd/failure.ts',
]
const READS_TEXT = /^(startsWith|endsWith|includes|indexOf|match|matchAll|search)$/
/** What a code looks like; everything else is a sentence, or a part of one. */
const CODE = /^([a-z][a-z0-9]*(-[a-z0-9]+)*)?$/

/** Reasons are conditions (src/model/status/conditions.ts): nothing is found out by comparing or parsing their texts. */
export const sentencesAreNotRead: Rule = (files) =>
  eachNode(
    files.filter((file) => file.path.startsWith('src/') && isCode(file) && !READS_OTHER_PROGRAMS.includes(file.path)),
    (node) => (readsSentence(node) ? 'reads a sentence: compare the code of a condition' : undefined),
  )

function readsSentence(node: SyntaxNode): boolean {
  if (node.type === 'BinaryExpression' && /^[!=]==?$/.test(String(node.operator))) {
    const left = node.left as SyntaxNode
    const right = node.right as SyntaxNode
    return (isSentence(left) && isWords(right)) || (isSentence(right) && isWords(left))
  }
  if (node.type === 'SwitchStatement') {
    const tests = (node.cases as { readonly test: SyntaxNode | null }[]).map(({ test }) => test)
    return isSentence(node.discriminant as SyntaxNode) && tests.some((test) => test !== null && isWords(test))
  }
  if (node.type !== 'CallExpression') return false
  const callee = node.callee as SyntaxNode
  if (callee.type !== 'MemberExpression') return false
  const method = nameOf(callee.property)
  const argument = (node.arguments as SyntaxNode[])[0]
  if (argument === undefined) return false
  if (/^(test|exec)$/.test(method)) return isSentence(argument)
  return READS_TEXT.test(method) && isSentence(callee.object as SyntaxNode)
}

function isSentence(node: SyntaxNode): boolean {
  if (node.type === 'ChainExpression') return isSentence(node.expression as SyntaxNode)
  return /^(Identifier|MemberExpression)$/.test(node.type) && SENTENCE.test(nameOf(node))
}

/** Returns whether the node is a constant, or a literal text that is not a code. */
function isWords(node: SyntaxNode): boolean {
  if (node.type === 'TemplateLiteral') return true
  if (node.type === 'Identifier') return /^[A-Z][A-Z0-9_]+$/.test(nameOf(node))
  return node.type === 'Literal' && typeof node.value === 'string' && !CODE.test(node.value)
}

/** Files that know rules of a firewall. The others have many fields called `text`. */
const KNOWS_RULES = /firewall\/|\.\.\/verdict\/|\bruleset\b/
/** Files that turn listings into rules, or compare the daemon's own rules with their listing. */
const READS_LISTINGS = /^src\/host\/firewall\/([\w-]+|verdict\/(iptables-\w+|nft-listing|read-ruleset))\.ts$/
const UNPACKS_RULE = /\{ [\w, ]*\bchain, [\w, ]*\btext\b[\w, ]* \}/
const SEARCHES_TEXT = /^(startsWith|endsWith|includes|(lastI|i)ndexOf|match|matchAll|search|split)$/

/** The text of a firewall rule is for display. Its terms are in src/host/firewall/verdict/rule-terms.ts. */
export const ruleListingsAreNotSearched: Rule = (files) =>
  eachNode(
    files.filter((file) => {
      const { path, text } = file
      return (
        path.startsWith('src/') && isParsed(file) && KNOWS_RULES.test(`${path} ${text}`) && !READS_LISTINGS.test(path)
      )
    }),
    (node, file) =>
      searchedParts(node).some((part) => isRuleText(part, file))
        ? 'searches the listing of a rule: ask its terms'
        : undefined,
  )

/** Returns the expressions that the node compares with a literal, or searches. */
function searchedParts(node: SyntaxNode): SyntaxNode[] {
  if (node.type === 'BinaryExpression' && /^[!=]==?$/.test(String(node.operator))) {
    const sides = [node.left, node.right] as SyntaxNode[]
    return sides.some(isWords) ? sides : []
  }
  const callee = node.callee as SyntaxNode | undefined
  if (node.type !== 'CallExpression' || callee?.type !== 'MemberExpression') return []
  const method = nameOf(callee.property)
  if (/^(test|exec)$/.test(method)) return node.arguments as SyntaxNode[]
  return SEARCHES_TEXT.test(method) ? [callee.object as SyntaxNode] : []
}

/** Also finds the text as a part of a longer one. */
function isRuleText(expression: SyntaxNode, file: SourceFile): boolean {
  let isFound = false
  walk(expression, (node) => {
    if (node.type === 'MemberExpression' && nameOf(node.property) === 'text') isFound = true
    if (node.type === 'Identifier' && node.name === 'text' && UNPACKS_RULE.test(file.text)) isFound = true
  })
  return isFound
}

/** A value that changes belongs to an object: two daemons of one process, and two tests, would share a variable of a module. */
export const modulesHaveNoVariables: Rule = (files) =>
  eachNode(
    files.filter((file) => isParsed(file) && /^(src|dataplane)\//.test(file.path)),
    (node) => {
      if (node.type !== 'Program') return undefined
      const statements = (node.body as SyntaxNode[]).map((one) => (one.declaration as SyntaxNode | undefined) ?? one)
      const found = statements.find(({ type, kind }) => type === 'VariableDeclaration' && kind !== 'const')
      return found === undefined ? undefined : 'a variable of the module'
    },
  )

/** The files that issue and check logins. */
const LOGINS = /^src\/setup\/(logins\/|admission\/|hosts\/own-login)/
/** A socket's own time limit is allowed. */
const REAL_TIME = /timers\/promises|performance\.now|Date\.now|new Date\(\)|systemClock|(?<!\.)set(Timeout|Interval)\(/g

export const setupIsGivenItsClock: Rule = (files) =>
  files
    .filter(({ path }) => path.startsWith('src/setup/') && !LOGINS.test(path))
    .flatMap(({ path, text }) =>
      [...text.matchAll(REAL_TIME)].map(({ index }) => `${path}:${lineAt(text, index)}: uses the real time`),
    )

const RUN_BY_CI = /^test\/(src|dataplane|netns|compat)\//

export const testsShareTheLimitOfWaits: Rule = (files) =>
  files
    .filter(({ path }) => RUN_BY_CI.test(path))
    .flatMap(({ path, text }) =>
      [...text.matchAll(/\btimeout: ([\d_]+)\s*[,}]/g)]
        .filter(([, limit]) => Number(limit!.replaceAll('_', '')) <= WAIT_LIMIT_MS)
        .map(({ index }) => `${path}:${lineAt(text, index)}: has a time limit that a busy machine can miss`),
    )

/** In Node 20, optimised code calls V8's runtime for each use of `get #name` or `set #name`. */
export const dataplaneHasNoPrivateAccessors: Rule = (files) =>
  eachNode(
    files.filter((file) => isParsed(file) && /^(dataplane|src\/multicast\/relay)\//.test(file.path)),
    ({ type, kind, key }) => {
      const isAccessor = type === 'MethodDefinition' && (kind === 'get' || kind === 'set')
      return isAccessor && (key as SyntaxNode).type === 'PrivateIdentifier'
        ? 'a private accessor; make it a method'
        : undefined
    },
  )

/** Paths that exist on one machine only. */
const MACHINE_PATH = /(?<![\w.}-])\/(work|home|root|Users)\/[\w.-]/

export const noPathOfOneMachine: Rule = (files) =>
  files.flatMap(({ path, text }) =>
    text.split('\n').flatMap((line, i) => (MACHINE_PATH.test(line) ? `${path}:${i + 1}: a machine-specific path` : [])),
  )
