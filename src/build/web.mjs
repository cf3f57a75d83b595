// Build step: `node src/build/web.mjs [live] [playground]` writes dist/web/NAME with index.html, app.js and app.css.
// The script is a classic one, because browsers load no module from a file URL.
import { copyFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { build } from 'vite'
import { recordPackages } from './sbom/bundled-packages.mjs'

const path = (relative) => fileURLToPath(new URL(relative, import.meta.url))
const SOURCES = { live: path('../tools/web/live'), playground: path('../learn/playground') }

/** dataplane/index.ts also exports the workers. They are shaken off; what still needs Node afterwards fails the build. */
const refuseNode = {
  name: 'refuse-node',
  renderChunk(code, { imports }) {
    const needs = [...imports, ...(code.match(/\bBuffer\.\w+/g) ?? [])]
    if (needs.length > 0) this.error(`a browser has no ${[...new Set(needs)].join(', ')}`)
  },
}

for (const name of process.argv.slice(2)) {
  const outDir = path(`../../dist/web/${name}`)
  await build({
    configFile: false,
    root: SOURCES[name],
    logLevel: 'error',
    plugins: [refuseNode, recordPackages(name)],
    build: {
      outDir,
      emptyOutDir: true,
      lib: { entry: 'main.tsx', name: 'flannelette', formats: ['iife'], fileName: () => 'app.js', cssFileName: 'app' },
      rolldownOptions: {
        external: /^(node:|koffi$|raw-socket$|jsonc-parser$)/,
        treeshake: { moduleSideEffects: (id) => /\.css$|\/node_modules\/preact\//.test(id) },
      },
    },
  })
  copyFileSync(`${SOURCES[name]}/index.html`, `${outDir}/index.html`)
}
