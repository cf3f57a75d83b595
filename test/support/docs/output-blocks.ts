// Code blocks of documents that hold the output of commands. A comment `output: NAME` precedes each of them.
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
