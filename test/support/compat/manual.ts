// What the user manual of a build shows. Only that is promised to programs; all else may change without an upgrade step.
import { readdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'

const FOR_DEVELOPERS = /^(design\/|exercises\/|architecture\.md|contributing\.md|packet-walk\.md)/
const PATH_OF_FIELD = /(?:^|: )([.([]\S*)/

function wordsIn(text: string): string[] {
  return text.match(/[\w-]+(?::[\w-]+)*/g) ?? []
}

export class Manual {
  readonly #fileNames: ReadonlySet<string>
  readonly #words: ReadonlySet<string>
  /** The words that stand in backticks, or in a block of code. */
  readonly #code: ReadonlySet<string>
  readonly #library: ReadonlySet<string>

  constructor(root: string) {
    const read = (path: string): string => readFileSync(join(root, path), 'utf8')
    const pages = readdirSync(join(root, 'docs'), { recursive: true, encoding: 'utf8' })
      .filter((path) => /\.(md|schema\.json)$/.test(path) && !FOR_DEVELOPERS.test(path))
      .map((path) => `docs/${path}`)
    const codeIn = (text: string): string => (text.match(/```.*?```|`[^`\n]+`/gs) ?? []).join('\n')
    const text = ['README.md', ...pages].map(read).join('\n')
    this.#fileNames = new Set(text.match(/[\w.@-]*\w/g))
    this.#words = new Set(text.match(/[\w-]+/g))
    this.#code = new Set(wordsIn(codeIn(text)))
    this.#library = new Set((codeIn(read('dataplane/README.md')) + read('docs/tunnel.ts')).match(/\w+/g))
  }

  /** Returns whether the manual has a name as code. */
  names(name: string): boolean {
    return this.#code.has(name)
  }

  /** Returns whether the page or the example of the library has each of these names. */
  namesInLibrary(...names: string[]): boolean {
    return names.every((name) => this.#library.has(name))
  }

  /** Returns whether the manual names a file. It often leaves out the folder, which depends on the kind of installation. */
  namesFile(path: string): boolean {
    return this.#fileNames.has(basename(path))
  }

  /** Leaves out the facts about fields of JSON whose names the manual lacks. */
  promised(facts: readonly string[]): string[] {
    return facts.filter((fact) => wordsIn(PATH_OF_FIELD.exec(fact)?.[1] ?? '').every((name) => this.#words.has(name)))
  }
}
