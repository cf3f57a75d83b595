// Build step: compiles *.as.ts to WebAssembly and writes the module as base64 into a TypeScript file, so that the package
// needs no loader and no file at run time. Does nothing when the result is newer than its sources.
import { mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const here = fileURLToPath(new URL('.', import.meta.url))
const sources = ['checksum.as.ts', 'identical-headers.as.ts', 'segments.as.ts'].map((name) => join(here, name))
const target = join(here, 'kernels.generated.ts')

/** Modification time in milliseconds, 0 for a missing file. */
async function changedAt(path) {
  const found = await stat(path).catch(() => null)
  return found === null ? 0 : found.mtimeMs
}

/** Returns the module as base64. */
async function compile(...featureFlags) {
  const { default: asc } = await import('assemblyscript/asc')
  const folder = await mkdtemp(join(tmpdir(), 'flannelette-wasm-'))
  const output = join(folder, 'kernels.wasm')
  const { error, stderr } = await asc.main([
    ...sources,
    ...['--outFile', output, '-O3', '--runtime', 'stub', '--noAssert', '--use', 'abort='],
    ...featureFlags,
    ...['--importMemory', '--initialMemory', '1', '--maximumMemory', '65536'],
  ])
  if (error !== null) {
    process.stderr.write(`${stderr.toString()}\n${error.message}\n`)
    process.exit(1)
  }
  const module = (await readFile(output)).toString('base64')
  await rm(folder, { recursive: true })
  return module
}

/** A module imports either shared or unshared memory, so there is one for each. */
async function compileForMemories(...featureFlags) {
  return {
    shared: await compile(...featureFlags, '--enable', 'threads', '--sharedMemory'),
    unshared: await compile(...featureFlags),
  }
}

const newest = Math.max(...(await Promise.all([...sources, fileURLToPath(import.meta.url)].map(changedAt))))
if ((await changedAt(target)) < newest) {
  const modules = { simd: await compileForMemories('--enable', 'simd'), scalar: await compileForMemories() }
  const text = `// Made by build-wasm.mjs from the kernels beside it.\nexport const KERNELS_WASM_BASE64 = ${JSON.stringify(modules)}\n`
  await writeFile(target, text)
}
