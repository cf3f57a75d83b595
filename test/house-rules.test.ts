// Rules about the sources. Each rule gets a planted violation that it must find.
import { describe, expect, test } from 'vitest'
import { DROP_REASON_NAMES } from '../dataplane/drop-reason.ts'
import {
  deadLinks,
  deadPaths,
  dropReasonSection,
  errorCodes,
  unknownNames,
  unknownScripts,
  unusedDropReasons,
  withDropReasons,
} from './support/docs/docs-rules.ts'
import { exportsHaveImporters } from './support/rules/export-rules.ts'
import {
  aNameStandsForOneThing,
  filesOpenWithAComment,
  modulesHaveNoVariables,
  namesSayWhatIsInside,
  noPathOfOneMachine,
  offsetsLiveInWire,
  oneNameAtATime,
  type Rule,
  sentencesAreNotRead,
  testsAreNotSwitchedOff,
} from './support/rules/house-rules.ts'
import { importsPointOneWay, noCycleOfFiles, noCycleOfFolders } from './support/rules/import-rules.ts'
import { projectFiles, type SourceFile, textOf } from './support/rules/source-tree.ts'

const FILES = projectFiles()
const file = (path: string, ...lines: string[]): SourceFile => ({ path, text: `${lines.join('\n')}\n` })
const imports = (from: string, specifier: string): SourceFile => file(from, `import { a } from '${specifier}'`)

/** One file, or files that a rule judges together. */
type Case = SourceFile | readonly SourceFile[]

/** Runs `rule` on cases with one violation each, on valid cases, and on the project. */
function holds(name: string, rule: Rule, planted: readonly Case[], valid: readonly Case[]): void {
  describe(name, () => {
    test.for(planted.map((one) => [one].flat()))('finds planted violation %$', (files) => {
      expect(rule(files), files.at(-1)?.path).toHaveLength(1)
    })
    test('accepts valid files', () => {
      expect(valid.flatMap((one) => rule([one].flat()))).toEqual([])
    })
    test('holds in the project', { timeout: 180_000 }, () => {
      expect(rule(FILES)).toEqual([])
    })
  })
}

holds(
  'a file starts with a comment',
  filesOpenWithAComment,
  [file('src/a.ts', 'export const a = 1'), file('test/support/a.mjs', '#!/usr/bin/env node', 'a()')],
  [
    file('src/a.ts', '// What a is.', 'export const a = 1'),
    file('src/main.ts', '#!/usr/bin/env node', '// What it is.'),
  ],
)

holds(
  'a name says what is inside',
  namesSayWhatIsInside,
  [file('src/utils.ts'), file('src/helper/a.ts'), file('dataplane/types.ts'), file('src/common/a.ts')],
  [file('src/base/clock.ts'), file('src/commons.ts')],
)

const ROAD = file('src/road.ts', 'export interface Way {}', 'export const a = 1, b = 2')
const CLASHES = ['export type Way = number', 'export class Way {}', 'export function b() {}', 'export const b = 3']

holds(
  'an exported name stands for one thing',
  aNameStandsForOneThing,
  CLASHES.map((line) => [ROAD, file('src/lane.ts', line)]),
  [
    [ROAD, file('src/index.ts', "export { a } from './road.ts'", "export type { Way } from './road.ts'")],
    [ROAD, file('src/c.ts', 'export function c(x: 1): void', 'export function c(): void {}', 'const b = 1')],
    [ROAD, file('dataplane/way.ts', 'export interface Way {}')],
    ['udp', 'tcp'].map((name) => file(`dataplane/wire/${name}.ts`, 'export function parse() {}')),
  ],
)

holds(
  'imports point one way',
  importsPointOneWay,
  [
    imports('dataplane/wire/udp.ts', '../engine/engine.ts'),
    imports('dataplane/forwarding/table.ts', '../encap/vxlan.ts'),
    imports('dataplane/encap/vxlan.ts', '../engine/outbound.ts'),
    imports('dataplane/engine/engine.ts', '../worker/worker-main.ts'),
    imports('dataplane/io/memory/link.ts', '../../engine/engine.ts'),
    imports('dataplane/driver/send-batch.ts', '../io/linux/udp-socket.ts'),
    imports('dataplane/engine/engine.ts', '../io/linux/tun.ts'),
    imports('dataplane/engine/inner/ttl.ts', '../offload/segment.ts'),
    imports('dataplane/engine/engine.ts', '../../src/base/log.ts'),
    imports('dataplane/engine/engine.ts', 'pino'),
    imports('dataplane/engine/engine.ts', 'koffi'),
    imports('src/cli/run.ts', '../../dataplane/engine/engine.ts'),
    imports('src/cli/run.ts', '../daemon/store/file/file-store.ts'),
    imports('src/host/overlay-link.ts', '../daemon/daemon.ts'),
    imports('src/config/flag-table.ts', '../model/state/state-directory.ts'),
    imports('src/daemon/observe/health.ts', '../../tools/doctor/facts.ts'),
    imports('src/cli/run.ts', '../../test/support/builders.ts'),
    file('src/cli/lazy.ts', "const a = await import('../../dataplane/wire/udp.ts')"),
    file('dataplane/wire/again.ts', "export * from '../engine/engine.ts'"),
  ],
  [
    imports('dataplane/engine/engine.ts', '../wire/udp.ts'),
    imports('dataplane/io/linux/libc.ts', 'koffi'),
    imports('src/daemon/daemon.ts', './store/file/file-store.ts'),
    imports('src/cli/run.ts', '../../dataplane/index.ts'),
    imports('src/cli/run.ts', '../../dataplane/linux.ts'),
    imports('test/dataplane/engine/engine.test.ts', '../../../dataplane/engine/engine.ts'),
    file('src/words.ts', 'const text = \'import { a } from "../../dataplane/engine/engine.ts"\''),
  ],
)

describe('an export of the dataplane has an importer', () => {
  const source = file('dataplane/engine/a.ts', 'export const used = 1', 'export function unused() {}')
  const importer = file('dataplane/engine/b.ts', "import { used } from './a.ts'")

  test('finds an export without an importer', () => {
    expect(exportsHaveImporters([source, importer])).toEqual(['dataplane/engine/a.ts: nothing imports unused'])
    expect(exportsHaveImporters([source, imports('test/a.test.ts', '../dataplane/engine/a.ts')])).toHaveLength(2)
  })

  test('accepts valid files', () => {
    const lazy = file('dataplane/linux.ts', "const { unused } = await import('./engine/a.ts')")
    const all = file('dataplane/engine/b.ts', "import * as a from './a.ts'")
    const wire = file('dataplane/wire/a.ts', 'export function parse() {}')
    for (const one of [lazy, all]) expect(exportsHaveImporters([source, one, wire])).toEqual([])
  })

  test('holds in the project', () => {
    expect(exportsHaveImporters(FILES)).toEqual([])
  })
})

describe('imports form no cycle', () => {
  const above = imports('src/cli/a.ts', './b.ts')
  const below = imports('src/cli/b.ts', '../base/c.ts')

  test('finds a cycle of files, and of folders', () => {
    expect(noCycleOfFiles([above, imports('src/cli/b.ts', './a.ts')])).toEqual([
      'src/cli/a.ts → src/cli/b.ts → src/cli/a.ts',
    ])
    const back = imports('src/base/d.ts', '../cli/e.ts')
    expect(noCycleOfFiles([above, below, back])).toEqual([])
    expect(noCycleOfFolders([above, below, back])).toEqual(['src/cli → src/base → src/cli'])
  })

  test('accepts valid files', () => {
    expect(noCycleOfFiles([above, below])).toEqual([])
    expect(noCycleOfFolders([above, below])).toEqual([])
  })

  test('holds in the project', () => {
    expect(noCycleOfFiles(FILES)).toEqual([])
    expect(noCycleOfFolders(FILES)).toEqual([])
  })
})

holds(
  'header offsets live in wire files',
  offsetsLiveInWire,
  [
    file('dataplane/engine/a.ts', 'const ttl = view.getUint8(at + 8)'),
    file('dataplane/encap/a.ts', 'this.#view.setUint16(at + IPV4_AT + 4, 1)'),
    file('src/tools/trace/a.ts', 'const vni = bytes[at + 4]'),
    file('dataplane/engine/b.ts', 'bytes[9] = 17'),
  ],
  [
    file('dataplane/engine/a.ts', 'const ttl = readTtl(view, at); cells[at + 3] = bytes[at]'),
    file('dataplane/wire/ipv4.ts', 'const ttl = view.getUint8(at + 8)'),
  ],
)

holds(
  'no code compares or parses a message',
  sentencesAreNotRead,
  [
    "const isConflict = why.startsWith('a route that is not ours')",
    "const isGone = reason.includes(' is gone')",
    "const isGone = one.message.endsWith('gone')",
    'const [, route] = condition.message.match(/route: (.*)/) ?? []',
    'const isMissing = /is missing/.test(note)',
    'const program = MISSING.exec(status.health.notes)',
    "const isGone = why === 'the underlay address is gone'",
    'const isGone = UNDERLAY_GONE !== status.store.why',
    'const isGone = detail === `it is gone`',
    "switch (about) { case 'none yet': break }",
    "const isBehind = peer?.why === 'its address is behind a router'",
  ].map((line) => file('src/model/status/a.ts', line)),
  [
    file('src/model/status/a.ts', "const isConflict = one.code === 'route-conflict'"),
    file('src/model/status/a.ts', "const shown = why === '' ? 'it is well' : why"),
    file('src/model/status/a.ts', "const isUnknown = reason === 'unknown-peer'"),
    file('src/model/status/a.ts', 'const isSame = before.message === now.message'),
    file('src/host/command.ts', 'const isMissing = /No such file/.test(cause)'),
    file('test/src/model/status/a.test.ts', "expect(why.startsWith('a route')).toBe(true)"),
  ],
)

holds(
  'a module of the sources has no variable',
  modulesHaveNoVariables,
  ['let serial = 0', "import a from './a.ts'\n\nexport let known: string | null = null"].map((line) =>
    file('src/base/a.ts', line),
  ),
  [
    file('src/base/a.ts', 'const known = new WeakMap()\nfunction f() {\n  let x = 1\n}'),
    file('test/a.test.ts', 'let x = 1'),
  ],
)

holds(
  'each name is assigned by itself',
  oneNameAtATime,
  [
    file('src/a.ts', 'const [a, b] = [f(), g()]'),
    file('test/a.test.ts', "test('x', () => {", '  const [a, [b]] = [f(), g()] as const', '})'),
  ],
  [
    file('src/a.ts', 'let [a, b] = f()\n;[a, b] = [b, a]'),
    file('src/b.ts', 'const [a, b] = await Promise.all([f(), g()])'),
  ],
)

holds(
  'no test is switched off',
  testsAreNotSwitchedOff,
  ['skip', 'only', 'todo', 'skip.each([1])', 'skipIf(true)', 'runIf(false)']
    .flatMap((verb) => ['it', 'test', 'describe'].map((base) => `${base}.${verb}('x', () => {})`))
    .concat("test['skip']('x', () => {})", "test('x', (context) => { context.skip() })")
    .map((line) => file('test/a.test.ts', line)),
  [file('test/a.test.ts', "test.each([1])('skip', (context) => { context.skip('no vxlan module') })")],
)

holds(
  'no file has a machine-specific path',
  noPathOfOneMachine,
  [file('docs/a.md', `cd ${['', 'work', 'main'].join('/')}`), file('src/a.ts', `// ${['', 'home', 'me'].join('/')}`)],
  [file('src/a.ts', "const path = '/var/lib/flannelette' // see docs/work/a.md")],
)

describe('the documents agree with the code', () => {
  const troubleshooting = textOf('docs/troubleshooting/dataplane.md')

  test('the drop reasons in docs/troubleshooting/dataplane.md are those of the code', async () => {
    // `npm run vitest -- run test/house-rules.test.ts -u` writes the section.
    const page = withDropReasons(troubleshooting)
    await expect(page).toMatchFileSnapshot('../docs/troubleshooting/dataplane.md')
    for (const name of DROP_REASON_NAMES) expect(page).toContain(`<a id="${name}"></a>`)
  })

  test('a drop reason that is missing, or worded otherwise, is noticed', () => {
    const reasons = { 'no-route': { where: 'outbound', about: 'no lease' } }
    expect(dropReasonSection(reasons)).toContain('`no-route` | no lease')
    expect(withDropReasons(troubleshooting.replace(/.*`vni-unknown`.*\n/, ''))).not.toBe(
      troubleshooting.replace(/.*`vni-unknown`.*\n/, ''),
    )
  })

  test('every drop reason is used by the dataplane', () => {
    expect(unusedDropReasons(['planted-reason'], FILES)).toEqual(['planted-reason'])
    expect(unusedDropReasons(DROP_REASON_NAMES, FILES)).toEqual([])
  })

  test('every error code has its line in docs/troubleshooting/errors.md', () => {
    const page = textOf('docs/troubleshooting/errors.md')
    const codes = errorCodes(textOf('src/base/errors.ts'))
    expect(codes).toContain('tun-unavailable')
    expect([...codes, 'planted'].filter((code) => !page.includes(`\n| \`${code}\` | `))).toEqual(['planted'])
  })

  test('npm scripts named in docs exist', () => {
    const { scripts } = JSON.parse(textOf('package.json')) as { scripts: Record<string, string> }
    expect(unknownScripts([file('docs/a.md', '`npm run planted`, npm test, npm ci')], ['test'])).toHaveLength(1)
    expect(unknownScripts(FILES, Object.keys(scripts))).toEqual([])
  })

  test('links between documents have a target', () => {
    const target = file('docs/b.md', '# Why `so`?', '<a id="id"></a>')
    const good = '[z](https://example.net#z) [b](b.md) [heading](b.md#why-so) [id](b.md#id) [self](#here)\n## Here'
    expect(deadLinks([file('docs/a.md', good), target])).toEqual([])
    const bad = '[x](planted.md) [x](planted.md#y) [x](b.md#planted) [self](#planted)'
    expect(deadLinks([file('docs/a.md', bad), target])).toHaveLength(4)
    expect(deadLinks(FILES)).toEqual([])
  })

  test('the index links every page', () => {
    const pages = FILES.flatMap(({ path }) => /^docs\/([^/]+\.md)$/.exec(path)?.[1] ?? [])
    expect(pages.filter((page) => !textOf('docs/README.md').includes(`](${page})`))).toEqual(['README.md'])
  })

  test('events, flags, fields and reasons named in documents exist', () => {
    const source = file('src/a.ts', "log('lease-lost', { pendingPeers })")
    const page = file('docs/a.md', '`lease-lost` `pendingPeers` `--planted-flag` `planted-event` `plantedField` a-b')
    expect(unknownNames([source, page])).toHaveLength(3)
    expect(unknownNames(FILES)).toEqual([])
  })

  test('paths of sources in documents exist', () => {
    const planted = file('docs/a.md', '`src/base/log.ts`, `src/daemon/backend/`, `src/planted.ts`, src/elsewhere.ts')
    expect(deadPaths([planted])).toEqual(['docs/a.md: src/planted.ts'])
    expect(deadPaths(FILES)).toEqual([])
  })
})
