// The quick start of the README, which test/long/package/quick-start.long.test.ts types.
import { textOf } from '../rules/source-tree.ts'
import { codeBlocks } from './code-blocks.ts'
import { shownOutputs } from './shown-output.ts'

export interface QuickStartBlock {
  readonly commands: readonly string[]
  /** The lines of output that the README shows below the commands. */
  readonly shown: string
}

/** Returns the block of the first host, and the block of the second host. */
export function quickStart(): QuickStartBlock[] {
  const section = textOf('README.md')
    .split(/^## /m)
    .find((text) => text.startsWith('Connect hosts'))!
  const outputs = shownOutputs(section)
  return codeBlocks(section, 'sh').map((block, index) => ({
    commands: block.trim().split('\n'),
    shown: outputs[index]!,
  }))
}
