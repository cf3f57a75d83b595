// The commands of "Replace flannel" in docs/kubernetes.md, as scripts for bash.
import { mkdtempSync, symlinkSync } from 'node:fs'
import { codeBlocks } from '../docs/code-blocks.ts'
import { ROOT, textOf } from '../rules/source-tree.ts'

export interface ReplaceSteps {
  /** The commands of all numbered steps. */
  readonly replace: string
  readonly undo: string
}

export function replaceSteps(tool: 'kubectl' | 'Helm'): ReplaceSteps {
  const section = textOf('docs/kubernetes.md')
    .split(/^#+ /m)
    .find((text) => text.startsWith(`With ${tool}\n`))
  const blocks = codeBlocks((section ?? '').replace(/^ {3}/gm, ''), 'sh')
  const undo = blocks.pop()
  if (undo === undefined || blocks.length === 0) throw new Error(`docs/kubernetes.md has no steps "With ${tool}"`)
  return { replace: blocks.join(''), undo }
}

/** Makes a folder that has `docs` as a clone has, for the files that the steps write. */
export function operatorFolder(parent: string): string {
  const folder = mkdtempSync(`${parent}/operator-`)
  symlinkSync(`${ROOT}/docs`, `${folder}/docs`)
  return folder
}

/** Returns the command that runs `commands` in a folder, and stops at the first that fails, as an operator would. */
export function asOperator(folder: string, commands: string): [string, ...string[]] {
  const installed = `flannelette() { '${process.execPath}' '${ROOT}/dist/src/main.js' "$@"; }`
  return ['env', `--chdir=${folder}`, 'bash', '--norc', '-euo', 'pipefail', '-c', `${installed}\n${commands}`]
}
