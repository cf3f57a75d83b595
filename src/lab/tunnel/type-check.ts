// Checks the types of a changed tunnel, because JavaScript reads a misspelt field as undefined and goes on.
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { attempt } from '../../host/command.ts'
import { linkLibrary, packageDirectory, readTunnelSource } from './program.ts'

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
