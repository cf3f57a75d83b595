// Which file may import which: the parts of src, the folders of the dataplane, and cycles of folders. Biome refuses cycles
// of files. docs/architecture.md explains the order.
import { isParsed, type Rule } from './house-rules.ts'
import { importsOf, type SourceFile } from './source-tree.ts'

/**
 * Which folders of the dataplane each of its folders may import; itself always. A folder inside another one is named by
 * both. `driver` holds interfaces and batches, `io` implements them: the engine imports `driver` only.
 */
const DATAPLANE_MAY: Readonly<Record<string, readonly string[]>> = {
  wire: ['drop-reason.ts'],
  memory: [],
  driver: ['memory', 'drop-reason.ts'],
  forwarding: ['memory', 'wire'],
  encap: ['forwarding', 'wire', 'drop-reason.ts'],
  'engine/inner': ['encap', 'wire', 'memory', 'drop-reason.ts'],
  'engine/accounting': ['driver', 'forwarding', 'memory', 'drop-reason.ts', 'step.ts'],
  'engine/flight-recorder': [
    ...['engine/icmp', 'engine/inner', 'engine/source-check'],
    ...['driver', 'forwarding', 'memory', 'wire', 'settings.ts', 'drop-reason.ts', 'step.ts'],
  ],
  'engine/offload': [
    ...['engine/inner', 'engine/accounting', 'engine/flight-recorder'],
    ...['driver', 'memory', 'wire', 'settings.ts', 'step.ts'],
  ],
  'engine/source-check': ['engine/inner', 'driver', 'forwarding', 'wire', 'settings.ts', 'drop-reason.ts', 'step.ts'],
  'engine/icmp': ['engine/inner', 'engine/accounting', 'driver', 'memory', 'wire', 'settings.ts', 'step.ts'],
  engine: [
    'engine/flight-recorder',
    ...['engine/accounting', 'engine/icmp', 'engine/inner', 'engine/offload', 'engine/source-check'],
    ...['driver', 'encap', 'forwarding', 'memory', 'wire', 'settings.ts', 'drop-reason.ts', 'step.ts'],
  ],
  io: ['driver', 'memory', 'wire', 'settings.ts'],
  trace: ['engine/inner', 'encap', 'forwarding', 'memory', 'wire', 'drop-reason.ts', 'step.ts'],
  worker: [
    ...['engine', 'engine/accounting', 'engine/flight-recorder', 'engine/offload', 'engine/source-check', 'trace'],
    ...['driver', 'encap', 'forwarding', 'io', 'memory', 'settings.ts', 'step.ts'],
  ],
  'linux.ts': ['driver', 'forwarding', 'io', 'settings.ts'],
  'internal.ts': ['driver', 'engine/accounting', 'forwarding', 'io', 'trace', 'worker', 'settings.ts'],
  'headers.ts': ['wire'],
  'settings.ts': ['forwarding', 'wire'],
  'step.ts': ['forwarding', 'drop-reason.ts'],
  'drop-reason.ts': [],
}
/** The entry files of the dataplane. The first two are also for other programs: `exports` of package.json. */
const DATAPLANE_SURFACE = ['dataplane/index.ts', 'dataplane/linux.ts', 'dataplane/internal.ts', 'dataplane/headers.ts']
/** Code outside the engine that calls C or builds packets. It uses the dataplane's parts. */
const HANDLES_PACKETS = /\.native\.ts$|^src\/(multicast\/relay\/|host\/echo-frame\.ts$)/
const CONCRETE_STORE = /^src\/daemon\/store\/[^/]+\//
const NAMES_STORES = /^src\/(daemon\/(store\/|daemon\.ts$)|setup\/)/
const GROUND = ['model', 'host', 'config', 'base']
const FOR_TOOLS = ['names', 'multicast', 'command', ...GROUND]
const FOR_SETUP = ['tools', 'daemon', 'cni', ...FOR_TOOLS]
const FOR_BENCH = ['learn', ...FOR_SETUP]
/** What each entry of `src` may import besides itself. The node, from `daemon` down, imports nothing optional. */
const SRC_MAY: Readonly<Record<string, readonly string[]>> = {
  'launcher.cts': ['main.ts'],
  'main.ts': ['cli', 'command', ...GROUND],
  gate: GROUND,
  cli: ['bench', 'setup', ...FOR_BENCH],
  bench: FOR_BENCH,
  learn: FOR_SETUP,
  setup: FOR_SETUP,
  tools: FOR_TOOLS,
  names: ['command', ...GROUND],
  multicast: ['command', ...GROUND],
  command: GROUND,
  daemon: GROUND,
  cni: GROUND,
  model: ['host', 'config', 'base'],
  host: ['config', 'base'],
  config: ['base'],
  base: [],
}
/** These work out what the kernel does with a packet. Among the tools only `why` asks them, and the others ask `why`. */
const EVALUATES_PACKETS = /\b(lookUpRoutes|findDropCauses|routingMark|evaluatePacket)\(|\bkernel\.route\(/
const DOCTOR = 'src/tools/doctor/'
const WEB = 'src/tools/web/'
const DATAPLANE_PACKAGES = /^(node:|koffi$)/

export const importsPointOneWay: Rule = (files) =>
  files
    .filter((file) => /^(src|dataplane|bench)\/.*(?<!\.as)\.tsx?$/.test(file.path)) // .mjs: a step of the build
    .flatMap((file) =>
      importsOf(file)
        .map((target) => [target, importComplaint(file.path, target)] as const)
        .filter(([, complaint]) => complaint !== undefined)
        .map(([target, complaint]) => `${file.path}: imports ${target}: ${complaint}`),
    )

function importComplaint(from: string, to: string): string | undefined {
  // These benchmarks never leave the repository, and need the same packets or the same cluster as the tests.
  if (to.startsWith('test/') && !/^bench\/(card|cluster|engine|footprint|guard|micro|names|scale|width)\//.test(from))
    return 'only tests import from test'
  if (to.startsWith('bench/') && !from.startsWith('bench/')) return 'only benchmarks import from bench'
  if (from.startsWith('src/')) return fromControlPlane(from, to)
  if (from.startsWith('dataplane/')) return fromDataplane(from, to)
  return undefined
}

const entryOf = (path: string): string => path.split('/')[1] ?? ''

function fromControlPlane(from: string, to: string): string | undefined {
  if (to.startsWith('dataplane/') && !DATAPLANE_SURFACE.includes(to) && !HANDLES_PACKETS.test(from))
    return 'src sees the entry files of the dataplane, and nothing deeper'
  const allowed = SRC_MAY[entryOf(from)]
  if (allowed === undefined) return 'a folder or file without a place in the house'
  if (to.startsWith('src/') && entryOf(to) !== entryOf(from) && !allowed.includes(entryOf(to)))
    return `${entryOf(from)} must not import ${entryOf(to)}`
  if (to.startsWith(DOCTOR) && entryOf(from) === 'tools' && !from.startsWith(DOCTOR) && !from.startsWith(WEB))
    return 'only the web page stands on top of doctor'
  if (CONCRETE_STORE.test(to) && !NAMES_STORES.test(from)) return 'only the daemon names a concrete store'
  return undefined
}

export const toolsAskWhy: Rule = (files) =>
  files
    .filter(({ path, text }) => /^src\/tools\/(?!why\/)/.test(path) && EVALUATES_PACKETS.test(text))
    .map(({ path }) => `${path}: evaluates a packet itself: ask src/tools/why/passage.ts`)

/** Cycles among the entries of one folder: its files, and each of its subfolders as a whole. */
export const noCycleOfFolders: Rule = (files) => cyclesIn(folderGraph(files))

/** The two files or folders of one folder between which an import runs. */
function siblings(from: string, to: string): readonly [string, string] {
  const a = from.split('/')
  const b = to.split('/')
  const shared = a.findIndex((part, depth) => part !== b[depth])
  return [a.slice(0, shared + 1).join('/'), b.slice(0, shared + 1).join('/')]
}

type Graph = ReadonlyMap<string, ReadonlySet<string>>

function folderGraph(files: readonly SourceFile[]): Graph {
  const graph = new Map<string, Set<string>>()
  for (const file of files) {
    if (!/^(src|dataplane)\//.test(file.path) || !isParsed(file)) continue
    for (const target of importsOf(file)) {
      if (!/^(src|dataplane)\//.test(target)) continue
      const [from, to] = siblings(file.path, target)
      graph.set(from, (graph.get(from) ?? new Set()).add(to))
    }
  }
  return graph
}

/** Lists each cycle once, starting at its first member. */
function cyclesIn(graph: Graph): string[] {
  const found: string[] = []
  const done = new Set<string>()
  const visit = (node: string, trail: readonly string[]): void => {
    const start = trail.indexOf(node)
    if (start >= 0) found.push([...trail.slice(start), node].join(' → '))
    if (start >= 0 || done.has(node)) return
    for (const target of graph.get(node) ?? []) visit(target, [...trail, node])
    done.add(node)
  }
  for (const node of graph.keys()) visit(node, [])
  return found
}

function fromDataplane(from: string, to: string): string | undefined {
  if (to.startsWith('src/')) return 'the dataplane must not import the control plane'
  if (!to.startsWith('dataplane/'))
    return DATAPLANE_PACKAGES.test(to) ? undefined : 'no package belongs on the fast path'
  const folder = dataplaneFolder(from)
  const other = dataplaneFolder(to)
  if (folder === 'index.ts' || folder === other || DATAPLANE_MAY[folder]?.includes(other)) return undefined
  return `${folder} must not import ${other}`
}

/** `engine/inner` of a file in a folder of the engine, `wire` of one in a folder that has none, or a file's name. */
function dataplaneFolder(path: string): string {
  const [, folder = '', inside = ''] = path.split('/')
  return `${folder}/${inside}` in DATAPLANE_MAY ? `${folder}/${inside}` : folder
}
