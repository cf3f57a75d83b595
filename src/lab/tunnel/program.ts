// Turns docs/tunnel.ts, or a changed copy in any folder, into a program that every supported Node can run.
import { mkdirSync, rmSync, symlinkSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { writeFileAtomically } from '../../base/atomic-file.ts'
import { usageError } from '../../base/errors.ts'
import { fileProblem, readRegularFile } from '../../base/own-file.ts'
import { mainProgram } from '../../base/own-program.ts'

export interface TunnelProgram {
  /** The absolute path of the source. */
  readonly file: string
  readonly javaScript: string
  /** Follow the directory of leases and the host's address on its command line. */
  readonly flags?: readonly string[]
}

export function packageDirectory(): string {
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
    const remedy = 'name a copy of the example, which this prints: flannelette lab tunnel --print'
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
    throw usageError(`${path} has a syntax error: ${(error as Error).message}`, 'correct it at that line and column')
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
export function linkLibrary(directory: string): void {
  mkdirSync(`${directory}/node_modules`)
  symlinkSync(packageDirectory(), `${directory}/node_modules/flannelette`)
}
