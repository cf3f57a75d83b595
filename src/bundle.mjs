// Last step of the build: replaces dist/src/main.js by a bundle of everything that it imports. Node needs about a
// millisecond for each module, which is most of the time of a short command (docs/decisions/0004-toolchain.md).
import { dirname, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'

const MAIN = fileURLToPath(new URL('../dist/src/main.js', import.meta.url))
const DIRECTORY = dirname(MAIN)

/** Keeps `import.meta.url` of each module, by which the program finds its worker script and package.json. */
const keepModuleUrls = {
  name: 'keep-module-urls',
  transform: (code, path) =>
    code.replaceAll('import.meta.url', `new URL('${relative(DIRECTORY, path)}', import.meta.url).href`),
}

await build({
  input: MAIN,
  platform: 'node',
  // npm installs and updates the packages. Rolldown's own helpers, as for a template with a script tag, are bundled.
  external: /^(?!@oxc-project\/runtime)[\w@]/,
  plugins: [keepModuleUrls],
  output: { dir: DIRECTORY, chunkFileNames: 'main-[name].js' },
})
