// Turns docs/tunnel.ts, or a changed copy in any folder, into a program that every supported Node can run. It also checks
// the types of a copy, because JavaScript reads a misspelt field as undefined and goes on.

import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { writeFileAtomically } from '../../../base/atomic-file.ts'
import { usageError } from '../../../base/errors.ts'
import { fileProblem, readRegularFile } from '../../../base/own-file.ts'
import { mainProgram } from '../../../base/own-program.ts'
import { sh, step } from '../../../base/remedy.ts'
import { attempt } from '../../../host/command.ts'

export interface TunnelProgram {
  /** The absolute path of the source. */
  readonly file: string
  readonly javaScript: string
  /** Follow the directory of leases and the host's address on its command line. */
  readonly flags?: readonly string[]
}

function packageDirectory(): string {
  return join(dirname(mainProgram()), '../..')
}

export function exampleTunnelFile(): string {
  return join(packageDirectory(), 'docs/tunnel.ts')
}

/** @throws FlanneletteError `usage` */
export function readTunnelSource(file: string): string {
  try {
    return readRegularFile(file)
  } catch (error) {
    const remedy = step(
      'Give the path of your copy of the example tunnel. To get a copy, print the example.',
      sh`flannelette lab tunnel --print`,
    )
    throw usageError(`cannot read ${file}: ${fileProblem(error)}`, remedy)
  }
}

/**
 * Removes the types without checking them. Node cannot do that in version 20, nor for a file below node_modules. Each line
 * keeps its number, and `sourceURL` gives stack traces the name of the source.
 * @throws FlanneletteError `usage` for an unreadable file, and with the line and column of a syntax error
 */
export async function compileTunnel(path: string): Promise<TunnelProgram> {
  const file = resolve(path)
  const source = readTunnelSource(file)
  const { transform } = await import('sucrase')
  try {
    const { code } = transform(source, { transforms: ['typescript'], disableESTransforms: true })
    return { file, javaScript: `${code}\n//# sourceURL=${pathToFileURL(file)}\n` }
  } catch (error) {
    throw usageError(
      `${path} has a syntax error: ${(error as Error).message}`,
      'Correct the file at that line and column.',
    )
  }
}

/** Writes the program into a directory, and returns its command line. */
export function installTunnel({ javaScript }: TunnelProgram, directory: string): string[] {
  const script = `${directory}/tunnel.mjs`
  rmSync(directory, { recursive: true, force: true })
  writeFileAtomically(script, javaScript, { mode: 0o600, durable: false })
  linkLibrary(directory)
  return [process.execPath, script]
}

/** Lets the files of a directory import this package as `flannelette`. */
function linkLibrary(directory: string): void {
  mkdirSync(`${directory}/node_modules`)
  symlinkSync(packageDirectory(), `${directory}/node_modules/flannelette`)
}

const LIMIT_MS = 120_000
/** Not strict, so that a student may add plain JavaScript. */
const COMPILER_OPTIONS = {
  target: 'es2023',
  lib: ['es2023'],
  module: 'nodenext',
  types: ['node'],
  strict: false,
  skipLibCheck: true,
  noEmit: true,
}

/** Resolves with the compiler's messages. They are empty if the types agree, and outside a clone, where no compiler is. */
export async function findTypeErrors(file: string): Promise<string> {
  const modules = join(packageDirectory(), 'node_modules')
  const compiler = `${modules}/typescript/bin/tsc`
  if (!existsSync(compiler)) return ''
  const project = mkdtempSync(join(tmpdir(), 'flannelette-types-'))
  try {
    const compilerOptions = { ...COMPILER_OPTIONS, typeRoots: [`${modules}/@types`] }
    writeFileSync(`${project}/tsconfig.json`, JSON.stringify({ compilerOptions, files: ['tunnel.mts'] }))
    writeFileSync(`${project}/tunnel.mts`, readTunnelSource(file))
    linkLibrary(project)
    const { stdout } = await attempt([process.execPath, compiler, '--project', project, '--pretty', 'false'], {
      timeoutMs: LIMIT_MS,
    })
    return stdout.replace(/^.*tunnel\.mts(?=\()/gm, () => file)
  } finally {
    rmSync(project, { recursive: true })
  }
}
