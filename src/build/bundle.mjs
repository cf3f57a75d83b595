// Last step of the build: replaces dist/src/main.js by a bundle of everything that it imports. Node needs about a
// millisecond for each module, which is most of the time of a short command (docs/decisions/0004-toolchain.md).
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'

const MAIN = fileURLToPath(new URL('../../dist/src/main.js', import.meta.url))
const DIRECTORY = dirname(MAIN)
const { dependencies, optionalDependencies } = JSON.parse(readFileSync(`${DIRECTORY}/../../package.json`, 'utf8'))
/** npm installs and updates these. Of the Kubernetes client only what is used is bundled (decision 0060). */
const INSTALLED = Object.keys({ ...dependencies, ...optionalDependencies })

const packageOf = (specifier) => specifier.split('/', specifier.startsWith('@') ? 2 : 1).join('/')

/** Keeps `import.meta.url` of each module, by which the program finds its worker script and package.json. */
const keepModuleUrls = {
  name: 'keep-module-urls',
  transform: (code, path) =>
    code.replaceAll('import.meta.url', `new URL('${relative(DIRECTORY, path)}', import.meta.url).href`),
}

const { output } = await build({
  input: MAIN,
  platform: 'node',
  external: (name, importer) => !importer?.includes('/node_modules/') && INSTALLED.includes(packageOf(name)),
  treeshake: { moduleSideEffects: [{ test: /client-node\/dist\/gen\//, sideEffects: false }] },
  plugins: [keepModuleUrls],
  output: { dir: DIRECTORY, chunkFileNames: 'main-[name].js' },
})

const modules = output.flatMap(({ moduleIds = [] }) => moduleIds)
const bundled = new Set(modules.flatMap((path) => /^.*\/node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? []))
const licenses = [...bundled].sort().map((directory) => {
  const { name, version, license } = JSON.parse(readFileSync(`${directory}/package.json`, 'utf8'))
  const file = readdirSync(directory).find((one) => /^licen[cs]e/i.test(one))
  return `${name} ${version}: ${license}\n\n${file === undefined ? '' : readFileSync(`${directory}/${file}`, 'utf8')}`
})
writeFileSync(`${DIRECTORY}/BUNDLED-LICENSES`, licenses.join('\n\n'))

// The CNI plugin is one file, which `flannelette install-cni` copies. CommonJS starts faster.
await build({
  input: `${DIRECTORY}/cni/main.js`,
  platform: 'node',
  treeshake: { moduleSideEffects: false },
  output: { file: `${DIRECTORY}/flannelette-cni.cjs`, format: 'cjs', banner: '#!/usr/bin/env node' },
})
