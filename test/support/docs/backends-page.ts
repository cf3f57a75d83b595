// The network configs of docs/backends.md, for tests that check or run them.
import { textOf } from '../rules/source-tree.ts'
import { codeBlocks } from './code-blocks.ts'

export const DOCUMENTED_CONFIGS = codeBlocks(textOf('docs/backends.md'), 'json')

/** Returns the example for the `extension` backend, whose commands run without a shell. */
export function extensionConfig(): unknown {
  const text = DOCUMENTED_CONFIGS.find((config) => config.includes('"extension"'))
  if (text === undefined) throw new Error('docs/backends.md shows no extension')
  return JSON.parse(text)
}
