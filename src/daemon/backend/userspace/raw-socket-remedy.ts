// Says how each kind of installation gets the optional npm package raw-socket.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { type Remedy, sh, step } from '../../../base/remedy.ts'

/**
 * raw-socket asks for a version of nan that does not compile with Node 24. Our package.json overrides it, and
 * allows the build, which npm 12 otherwise skips. npm obeys both only when it runs in that directory.
 * @param root the directory of that package.json
 */
export function rawSocketRemedy(root: string): Remedy {
  const isDebOrTarball = existsSync(join(root, 'service'))
  if (isDebOrTarball)
    return 'The .deb and the tarball do not include this driver. Use a different --driver, or install flannelette with npm.'
  // The npm package has a folder src too, with the units.
  const isClone = existsSync(join(root, 'src/main.ts'))
  const selection = isClone ? ['--include=dev'] : ['--omit=dev', '--legacy-peer-deps']
  const install = sh`npm install --prefix ${root} --no-save --ignore-scripts ${selection}`
  // With ignore-scripts in its configuration, npm would build nothing and report success.
  const build = sh`${withOwnHeaders()} npm rebuild --prefix ${root} raw-socket --ignore-scripts=false`
  return step('Install python3, make and g++, then build the package.', sh`${install} && ${build}`)
}

/**
 * Returns the words that build with the headers of a Node that is not the system's. node-gyp would download them, or take
 * those that npm is configured with. conda-forge has the headers of libuv one directory above those of Node.
 */
function withOwnHeaders(): string[] {
  const prefix = join(process.execPath, '../..')
  if (prefix === '/usr' || !existsSync(`${prefix}/include/node/node.h`)) return []
  return ['env', `npm_config_nodedir=${prefix}`, `CPATH=${prefix}/include`]
}
