// A plugin of Vite with which tests import the compiler's output in dist/ in place of the sources. Node then loads those
// modules itself. Under Vitest's loader each use of an import is the call of a getter, which makes the engine much slower.
import { existsSync } from 'node:fs'
import { dirname, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

const ROOT = fileURLToPath(new URL('../../../', import.meta.url))
/** The build replaces the output of these files by bundles, which have their own copy of each class. */
const BUNDLED = ['src/main.ts', 'dataplane/worker/worker-main.ts']

/** @type {import('vite').Plugin} */
export const BUILT_MODULES = {
  name: 'built-modules',
  enforce: 'pre',
  config: () => ({ test: { server: { deps: { external: [/\/dist\/(src|dataplane|bench)\/.*\.js$/] } } } }),
  resolveId(specifier, importer) {
    if (importer === undefined || !/^\..*\.ts$/.test(specifier)) return null
    const source = relative(ROOT, resolve(dirname(importer), specifier))
    // Benchmarks bring some fixtures into dist/, where those would not find the files beside their sources.
    if (source.startsWith('test/')) return null
    const built = `${ROOT}dist/${source.replace(/\.ts$/, '.js')}`
    return existsSync(ROOT + source) && existsSync(built) && !BUNDLED.includes(source) ? built : null
  },
}
