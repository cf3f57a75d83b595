// Code blocks of documents that hold the output of commands. A comment `output: NAME` precedes each of them.
import { join } from 'node:path'
import { expect } from 'vitest'
import { ROOT, textOf } from '../rules/source-tree.ts'

const BLOCK = /(<!-- output: ([\w-]+) -->\n```\n).*?(?=^```)/gms

/**
 * Returns the page with each block replaced by the output of its name.
 * @throws Error if the page has no block, or a block has no output.
 */
export function withOutputs(page: string, outputs: Readonly<Record<string, string>>): string {
  if (page.search(BLOCK) < 0) throw new Error('the page has no output block')
  return page.replace(BLOCK, (_, start, name) => {
    const output = outputs[name]
    if (output === undefined) throw new Error(`no output for the block ${name}`)
    return `${start}${output.trimEnd()}\n`
  })
}

/**
 * Fails if the blocks of a page differ from the outputs in more than blanks and what `volatile` matches. `npm run test:part -- samples`
 * writes such a page again.
 */
export async function expectOutputs(
  path: string,
  outputs: Readonly<Record<string, string>>,
  volatile: readonly RegExp[],
): Promise<void> {
  const stable = (page: string) =>
    volatile.reduce((rest, pattern) => rest.replace(pattern, '*'), page).replace(/ +/g, ' ')
  const text = textOf(path)
  const fresh = withOutputs(text, outputs)
  await expect(stable(fresh) === stable(text) ? text : fresh).toMatchFileSnapshot(join(ROOT, path))
}
