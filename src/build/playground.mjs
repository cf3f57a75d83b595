// `npm run playground:build`: from a fresh clone to the folder of the playground. Needs neither root nor a POSIX shell.
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

const root = new URL('../../', import.meta.url)
const folder = new URL('dist/web/playground/', root)

function run(command) {
  if (spawnSync(command, { cwd: root, shell: true, stdio: 'inherit' }).status === 0) return
  process.stderr.write(`cannot build the playground: '${command}' failed; see its output above\n`)
  process.exit(1)
}

if (!['assemblyscript', 'preact', 'uplot', 'vite'].every((name) => existsSync(new URL(`node_modules/${name}`, root)))) {
  // Without scripts: `prepare` would build everything, and needs a POSIX shell.
  run('npm ci --include=dev --include=optional --ignore-scripts --no-audit --no-fund --loglevel=error')
}
run('node dataplane/memory/build-wasm.mjs')
run('node src/build/web.mjs playground')
process.stdout.write(
  `The playground is in ${fileURLToPath(folder)}\nOpen ${folder}index.html, or copy the folder to a web server.\n`,
)
