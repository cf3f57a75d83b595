// The rule that code asks a backend's row for a property, and never tells backends apart by name, port 0 or VNI 0.
// docs/contributing.md explains it.
import { BACKEND_TYPES } from '../../../src/config/backend-rows.ts'
import { isParsed, nameOf, type Rule } from './house-rules.ts'
import { lineAt, type SourceFile, type SyntaxNode, syntaxTree, walk } from './source-tree.ts'

/** Names of values that hold a fact about a packet or a device of the kernel. Their words are also those of backends. */
const FACT = /^(protocols?|layers?|headers?|info_kind|linkKind|module)$/
const DEVICES: Readonly<Record<string, RegExp>> = {
  vxlan: /^flannel(-v6)?\.\d*$/,
  udp: /^flannel0$/,
  ipip: /^flannel\.ipip$/,
  wireguard: /^flannel-wg/,
}
const SEARCHES = /^(includes|has|indexOf|startsWith|endsWith)$/
const TUNNEL_NUMBER = /^(port|vni|(own|peer|local|remote|tunnel|ipv6)(Vni|Port))$/
/** The function that guesses the backend of an older daemon. */
const GUESS = 'backendOf'

export const backendsAreAskedForProperties: Rule = (files) =>
  files.filter((file) => /^(src|dataplane|bench)\//.test(file.path) && isParsed(file)).flatMap(complaintsAbout)

function complaintsAbout(file: SourceFile): string[] {
  const constants = new Map<string, SyntaxNode>()
  const allowed = new Set<SyntaxNode>()
  const nodes: SyntaxNode[] = []
  walk(syntaxTree(file), (node) => {
    nodes.push(node)
    if (node.type === 'VariableDeclarator' && /^[A-Z_0-9]+$/.test(nameOf(node.id)) && node.init !== null) {
      constants.set(nameOf(node.id), bare(node.init))
    }
    if (node.type === 'Property' && FACT.test(nameOf(node.key))) allowed.add(bare(node.value))
    const isGuess = node.type === 'FunctionDeclaration' && node.id !== null && nameOf(node.id) === GUESS
    if (isGuess || isRangeCheck(node)) walk(node, (inner) => allowed.add(inner))
  })
  const resolve = (value: unknown): SyntaxNode => {
    const node = bare(value)
    return (node.type === 'Identifier' && constants.get(nameOf(node))) || node
  }
  const isOwnFile = (type: string) => new RegExp(`[/-]${type}[/.-]`).test(file.path)
  return nodes
    .filter((node) => !allowed.has(node))
    .flatMap((node) => {
      const place = () => `${file.path}:${lineAt(file.text, node.start)}`
      if (asksForZero(node)) return [`${place()}: takes port 0 or VNI 0 for a backend: ask its row`]
      const type = backendsTestedBy(node, resolve).find((tested) => !isOwnFile(tested))
      return type === undefined ? [] : [`${place()}: singles out the backend ${type}: ask its row for a property`]
    })
}

/** Returns an expression without parentheses, `as`, `satisfies`, `!` and `?.` around it. */
function bare(value: unknown): SyntaxNode {
  const node = value as SyntaxNode
  const isWrapper = /^(Parenthesized|Chain|TSAs|TSSatisfies|TSNonNull)Expression$/.test(node.type)
  return isWrapper ? bare(node.expression) : node
}

/** Also true for a fact with a default, as in `info_kind ?? ''`. */
function isFact(value: unknown): boolean {
  const node = bare(value)
  if (node.type === 'LogicalExpression') return isFact(node.left)
  return node.type !== 'Literal' && FACT.test(nameOf(node))
}

/** Returns the backends that an expression compares with, searches for, or lists. */
function backendsTestedBy(node: SyntaxNode, resolve: (value: unknown) => SyntaxNode): string[] {
  const namedBy = (value: unknown) => backendsNamedBy(resolve(value))
  if (node.type === 'BinaryExpression' && /^[!=]==?$/.test(String(node.operator))) {
    const sides = [node.left, node.right]
    return sides.some(isFact) ? [] : sides.flatMap(namedBy)
  }
  if (node.type === 'SwitchStatement' && !isFact(node.discriminant)) {
    return (node.cases as SyntaxNode[]).flatMap(({ test }) => (test === null ? [] : namedBy(test)))
  }
  // A list of backends is a property that their rows lack, wherever it is searched.
  if (node.type === 'ArrayExpression') {
    const elements = (node.elements as (SyntaxNode | null)[]).filter((element) => element?.type === 'Literal')
    const isList =
      new Set(elements.map((element) => element?.value)).size > 1 &&
      elements.every((element) => namedBy(element).length > 0)
    return isList ? elements.flatMap(namedBy) : []
  }
  if (node.type !== 'CallExpression') return []
  const callee = bare(node.callee)
  const [argument] = node.arguments as SyntaxNode[]
  if (callee.type !== 'MemberExpression' || argument === undefined || isFact(argument) || isFact(callee.object))
    return []
  const searched = resolve(callee.object)
  if (nameOf(callee) === 'test' && /type$|^backend$|^encapsulation$/i.test(nameOf(bare(argument)))) {
    const pattern = (searched.regex as { pattern: string } | undefined)?.pattern ?? ''
    return BACKEND_TYPES.filter((type) => pattern.includes(type))
  }
  if (!SEARCHES.test(nameOf(callee))) return []
  const list = searched.type === 'NewExpression' ? (searched.arguments as SyntaxNode[])[0] : searched
  const elements = list?.type === 'ArrayExpression' ? (list.elements as SyntaxNode[]) : []
  return [argument, ...elements].flatMap(namedBy)
}

/** Returns the backend that a value stands for: its name, the name of its device, its row, or a name in its row. */
function backendsNamedBy(node: SyntaxNode): string[] {
  if (node.type === 'MemberExpression') {
    const holder = bare(node.object)
    if (/^(type|encapsulation|title|engine)$/.test(nameOf(node))) return backendsNamedBy(holder)
    if (!/^(BACKENDS|ENCAPSULATIONS|LAB_BACKEND_ROWS)$/.test(nameOf(holder))) return []
    return BACKEND_TYPES.filter((type) => type === nameOf(node))
  }
  if (node.type !== 'Literal' || typeof node.value !== 'string') return []
  const text = node.value
  return BACKEND_TYPES.filter((type) => type === text || DEVICES[type]?.test(text))
}

function isTunnelNumber(value: unknown): boolean {
  const node = bare(value)
  return node.type !== 'Literal' && TUNNEL_NUMBER.test(nameOf(node))
}

/** Returns the number with which an expression compares a port or a VNI. */
function limitIn(value: unknown): unknown {
  const node = bare(value)
  if (node.type !== 'BinaryExpression' || !/^([!=]==?|[<>]=?)$/.test(String(node.operator))) return undefined
  if (isTunnelNumber(node.left)) return bare(node.right).value
  return isTunnelNumber(node.right) ? bare(node.left).value : undefined
}

function asksForZero(node: SyntaxNode): boolean {
  if (node.type === 'ConditionalExpression' || node.type === 'IfStatement') return isTunnelNumber(node.test)
  if (node.type === 'UnaryExpression') return node.operator === '!' && isTunnelNumber(node.argument)
  if (node.type !== 'BinaryExpression') return false
  return limitIn(node) === 0 || (limitIn(node) === 1 && /^(<|>=)$/.test(String(node.operator)))
}

/** `port < 1 || port > 65535` checks an input. */
function isRangeCheck(node: SyntaxNode): boolean {
  return node.type === 'LogicalExpression' && Number(limitIn(node.right)) >= 65_535
}
