// Build step: replaces dist/src/main.js and the script of the workers by bundles of everything that they
// import. Node needs about a millisecond for each module, which is most of the time of a short command.
import { readFileSync } from 'node:fs'
import { dirname, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'
import { parsedEtcdProtocol } from './etcd-protocol.mjs'
import { plainClasses } from './plain-classes.mjs'
import { recordPackages } from './sbom/bundled-packages.mjs'

const MAIN = fileURLToPath(new URL('../../dist/src/main.js', import.meta.url))
const DIRECTORY = dirname(MAIN)
const WORKER = fileURLToPath(new URL('../../dist/dataplane/worker/worker-main.js', import.meta.url))
const { dependencies, optionalDependencies } = JSON.parse(readFileSync(`${DIRECTORY}/../../package.json`, 'utf8'))
/** npm installs and updates these. All other packages are bundled (docs/design/packaging.md). */
const INSTALLED = Object.keys({ ...dependencies, ...optionalDependencies })

/** Any other module is left out unless one of its exports is used, so that an entry file of the dataplane costs nothing. */
const MAY_HAVE_EFFECTS = /\/node_modules\/(?!@kubernetes\/client-node\/dist\/gen\/)/

/**
 * Left alone, the bundler makes a chunk for each set of commands that share a module: about 200. A group joins modules,
 * with all that they import, into one chunk; the first group that matches wins.
 */
const GROUPS = [
  // What every command needs.
  { name: 'core', tags: ['$initial'], test: (path) => path !== MAIN },
  // What it takes to find a daemon and to print its status.
  {
    name: 'node-status',
    test: /\/src\/(base\/atomic-file|command\/result|model\/instances\/status-source|cli\/status\/status-(text|report))\.js$/,
  },
  // Drivers, workers and the files `*.native.ts` stay apart, because they import native code, which is loaded by its first use.
  { name: 'dataplane', test: /\/dist\/dataplane\/(?!io\/|worker\/)[^/]+\//, minShareCount: 2 },
  // Only servers need node:http.
  { name: 'shared', test: /\/dist\/src\/(base|config|host|model)\/(?!http-server|.*\.native\.js$)/, minShareCount: 2 },
]

/**
 * V8 keeps the text of each module, with two bytes for each character unless all are ASCII. Names and lines stay as they
 * are, so that a stack trace is readable.
 */
const SMALL_TEXT = {
  comments: { legal: true, annotation: false, jsdoc: false },
  minify: { compress: false, mangle: false, codegen: { removeWhitespace: false, asciiOnly: true } },
}

/** The bundler cannot follow the imports of this package's main file, which has the format UMD. */
const RESOLVE = { alias: { 'jsonc-parser': 'jsonc-parser/lib/esm/main.js' } }

const packageOf = (specifier) => specifier.split('/', specifier.startsWith('@') ? 2 : 1).join('/')

/** Keeps `import.meta.url` of each module, by which the program finds its worker script and package.json. */
const keepModuleUrls = (directory) => ({
  name: 'keep-module-urls',
  transform: (code, path) =>
    code.replaceAll('import.meta.url', `new URL('${relative(directory, path)}', import.meta.url).href`),
})

/** Heads a chunk with the paths of our modules in it, by which a reader or a test sees what a process has loaded. */
function listModules({ moduleIds }) {
  const own = moduleIds.filter((path) => path.startsWith(dirname(DIRECTORY)) && !path.includes('/node_modules/'))
  return own.map((path) => `// module ${relative(dirname(DIRECTORY), path)}`).join('\n')
}

await build({
  input: MAIN,
  platform: 'node',
  resolve: RESOLVE,
  external: (name, importer) => !importer?.includes('/node_modules/') && INSTALLED.includes(packageOf(name)),
  treeshake: { moduleSideEffects: (path, isExternal) => !isExternal && MAY_HAVE_EFFECTS.test(path) },
  plugins: [keepModuleUrls(DIRECTORY), parsedEtcdProtocol, recordPackages('main')],
  output: {
    dir: DIRECTORY,
    chunkFileNames: 'main-[name].js',
    postBanner: listModules,
    ...SMALL_TEXT,
    minifyInternalExports: false,
    codeSplitting: { groups: GROUPS },
  },
})

// Each worker thread loads its script anew. The warm-up is a chunk of its own, which not every worker needs.
await build({
  input: WORKER,
  platform: 'node',
  external: INSTALLED,
  optimization: { inlineConst: { mode: 'all', pass: 3 } },
  plugins: [plainClasses, keepModuleUrls(dirname(WORKER)), recordPackages('worker')],
  output: {
    dir: dirname(WORKER),
    chunkFileNames: 'worker-main-[name].js',
    minifyInternalExports: false,
    ...SMALL_TEXT,
  },
})

// The loads of `bench` run in the pods, as a program of their own.
await build({
  input: `${DIRECTORY}/bench/load/main.js`,
  platform: 'node',
  external: INSTALLED,
  output: { file: `${DIRECTORY}/main-load.js`, ...SMALL_TEXT },
})

// So do the pings of a lab without root.
await build({
  input: `${DIRECTORY}/learn/lab/echo-main.js`,
  platform: 'node',
  external: INSTALLED,
  treeshake: { moduleSideEffects: false },
  output: { file: `${DIRECTORY}/main-echo.js`, codeSplitting: false, ...SMALL_TEXT },
})

// The gate of the store is one file, because it can load none in its sandbox.
await build({
  input: `${DIRECTORY}/gate/main.js`,
  platform: 'node',
  resolve: RESOLVE,
  treeshake: { moduleSideEffects: (path, isExternal) => !isExternal && MAY_HAVE_EFFECTS.test(path) },
  plugins: [parsedEtcdProtocol, recordPackages('gate')],
  output: { file: `${DIRECTORY}/main-gate.js`, codeSplitting: false, ...SMALL_TEXT },
})

// The CNI plugin is one file, which `flannelette install-cni` copies. CommonJS starts faster.
await build({
  input: `${DIRECTORY}/cni/main.js`,
  platform: 'node',
  resolve: RESOLVE,
  treeshake: { moduleSideEffects: false },
  plugins: [recordPackages('cni')],
  output: { file: `${DIRECTORY}/flannelette-cni.cjs`, format: 'cjs', banner: '#!/usr/bin/env node' },
})
