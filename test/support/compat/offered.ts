// What a build offers to other programs without running a daemon, as facts of one line each: `flag flannelette ping -c
// VALUE`, `alert FlanneletteDown`. This build must have every fact that the manual of the last release shows.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../../../src/host/command.ts'
import { ROOT } from '../rules/source-tree.ts'
import { Manual } from './manual.ts'
import { RECORDINGS } from './releases.ts'

/** Holds the result of `promisedBy` for the last release. */
export const OFFERED_LIST = join(RECORDINGS, 'offered.txt')

const LOG_CALL = /\.(?:debug|info|warn|error)\(\s*'([a-z0-9-]+)'/g

async function offeredBy(root: string, ...flags: string[]): Promise<string[]> {
  const read = (path: string) => readFileSync(join(root, path), 'utf8')
  const loaded = await run([process.execPath, join(ROOT, 'test/support/compat/list-loaded.mjs'), root, ...flags])
  const { bin, scripts } = JSON.parse(read('package.json'))
  const units = read('docs/deploy/flannelette.service') + read('docs/deploy/flanneld.service.d/flannelette.conf')
  return [
    ...loaded.split('\n'),
    ...Object.keys(bin).map((name) => `program ${name}`),
    ...Object.keys(scripts).map((name) => `npm-script ${name}`),
    ...found('unit-variable', units.match(/^ExecStart=.*/gm)!.join(' '), /\$([A-Z]\w+)/g),
    ...found('unit-file', units, /^EnvironmentFile=-?(.*)/gm),
    ...found('alert', read('docs/deploy/alerts.yaml'), /alert: (\w+)/g),
    ...found('metric', read('docs/monitoring.md'), /^\| `(flannelette_\w+)/gm),
    ...found('log-event', textBelow(root, 'src', '.ts'), LOG_CALL),
    ...['status', 'trace', 'bench'].flatMap((name) =>
      schemaFields(JSON.parse(read(`docs/${name}.schema.json`))).map((field) => `field ${name} ${field}`),
    ),
    ...declaredMembers(read('dist/dataplane/index.d.ts') + read('dist/dataplane/linux.d.ts'), root),
  ]
}

/** Returns the facts that the manual, the help or a schema of the build in `root` shows, sorted. */
export async function promisedBy(root: string): Promise<string[]> {
  const manual = new Manual(root)
  const isShown = (fact: string): boolean => {
    const [kind, first = '', second = ''] = fact.split(' ')
    switch (kind) {
      case 'export':
        return manual.namesInLibrary(...second.split('.'))
      case 'declaration':
        return manual.namesInLibrary(first)
      case 'member':
        return manual.namesInLibrary(first, second)
      case 'log-event':
      case 'npm-script':
      case 'unit-variable':
        return manual.names(first)
      default:
        return true
    }
  }
  return [...new Set(await offeredBy(root))].filter(isShown).sort()
}

/** Returns all facts of this tree. A log event may also reach the log through a table or a variable. */
export async function offeredByThisTree(): Promise<string[]> {
  return [
    ...(await offeredBy(ROOT, '--accepted')),
    ...found('log-event', textBelow(ROOT, 'src', '.ts'), /'([a-z0-9-]+)'/g),
  ]
}

function found(kind: string, text: string, pattern: RegExp): string[] {
  return [...text.matchAll(pattern)].map(([, name]) => `${kind} ${name}`)
}

function textBelow(root: string, folder: string, ending: string): string {
  const names = readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
  return names.flatMap((name) => (name.endsWith(ending) ? readFileSync(join(root, folder, name), 'utf8') : [])).join('')
}

/** Returns the path of each property of a JSON schema, such as `.peers[].subnet`. */
function schemaFields(document: object, schema: unknown = document, path = ''): string[] {
  if (typeof schema !== 'object' || schema === null) return []
  const { $ref, properties = {}, items, additionalProperties, ...rest } = schema as Record<string, never>
  const keys = $ref === undefined ? null : String($ref).split('/').slice(1)
  const referred = keys?.reduce((part, key) => (part as Record<string, object>)[key]!, document)
  const alternatives = [referred, rest.oneOf, rest.anyOf, rest.allOf, rest.then, rest.else].flat()
  return [
    ...Object.entries(properties).flatMap(([name, one]) => [
      `${path}.${name}`,
      ...schemaFields(document, one, `${path}.${name}`),
    ]),
    ...schemaFields(document, items ?? null, `${path}[]`),
    ...schemaFields(document, additionalProperties ?? null, `${path}.*`),
    ...alternatives.flatMap((one) => schemaFields(document, one ?? null, path)),
  ]
}

/** Returns the types that the entry points export, and the members of their classes and interfaces. */
function declaredMembers(entryPoints: string, root: string): string[] {
  const exported = new Set(
    [...entryPoints.replace(/\/\*\*.*?\*\//gs, '').matchAll(/^export (?:type )?\{([^}]*)/gm)].flatMap(([, list]) =>
      words(list),
    ),
  )
  const declarations = /^export (?:declare )?(?:class|interface) (\w+)[^\n]*\{\n([\s\S]*?)^\}/gm
  const members = [...textBelow(root, 'dist/dataplane', '.d.ts').matchAll(declarations)].flatMap(([, name, body]) =>
    exported.has(name!) ? found(`member ${name}`, body!, /^ {4}(?:readonly |static |get |set )*(\w+)/gm) : [],
  )
  return [...[...exported].map((name) => `declaration ${name}`), ...members]
}

/** The exported names of `a, type B, c as d`. */
function words(list = ''): string[] {
  return list.match(/\w+(?=\s*(?:,|$))/g) ?? []
}
