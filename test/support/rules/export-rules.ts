// The house rule about exports of the dataplane: each has an importer outside the tests, or says why not.
import { posix } from 'node:path'
import type { Rule } from './house-rules.ts'
import { exportedNames, type SourceFile, type SyntaxNode, syntaxTree, walk } from './source-tree.ts'

/** Imported by tests only. */
const FOR_TESTS: Readonly<Record<string, string>> = {
  CountIdenticalHeaders: 'the type of the reference implementation',
  MAX_PAUSE_MS: 'a time that tests wait for',
  RECHECK_MS: 'a time that tests wait for',
  openTun: 'one queue, of which openTunQueues opens several',
  openUdpSocket: 'one socket, of which openUdpSockets opens several',
  restartDelayMs: 'a time that tests wait for',
  unixAddress: 'the address on which a receiver in tests listens',
}

/** Wire files have one set of names each; AssemblyScript exports to WebAssembly; the surface is for other programs. */
const IS_EXEMPT = /^dataplane\/(wire\/|index\.ts|linux\.ts)|\.as\.ts$/

export const exportsHaveImporters: Rule = (files) => {
  const parsed = files.filter(({ path }) => /^(src|dataplane|bench)\/.*(?<!\.as)\.tsx?$/.test(path))
  const imported = new Set(parsed.flatMap(importedNames))
  return parsed
    .filter(({ path }) => path.startsWith('dataplane/') && !IS_EXEMPT.test(path))
    .flatMap((file) =>
      exportedNames(file)
        .filter(
          (name) => !(name in FOR_TESTS || imported.has(`${file.path} ${name}`) || imported.has(`${file.path} *`)),
        )
        .map((name) => `${file.path}: nothing imports ${name}`),
    )
}

/** `path name` of every import and re-export; `path *` of one that takes all names. */
function importedNames(file: SourceFile): string[] {
  const found: string[] = []
  walk(syntaxTree(file), (node) => {
    const source = node.source as { readonly value?: unknown } | null | undefined
    if (typeof source?.value !== 'string' || !source.value.startsWith('.')) return
    const target = posix.join(posix.dirname(file.path), source.value)
    const specifiers = (node.specifiers as readonly SyntaxNode[] | undefined) ?? []
    const names = specifiers.map(({ imported, local }) => (imported ?? local) as { readonly name?: string })
    const takesAll = specifiers.length === 0 || specifiers.some(({ type }) => type === 'ImportNamespaceSpecifier')
    found.push(...(takesAll ? [`${target} *`] : names.map(({ name }) => `${target} ${name}`)))
  })
  return found
}
