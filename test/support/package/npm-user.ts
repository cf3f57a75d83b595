// A user of npm in an empty folder. Tests have no network, so setup.sh installs the versions of npm, and fills their cache.
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { expect, onTestFinished, type TestContext } from 'vitest'
import { attempt, type CommandResult } from '../../../src/host/command.ts'

const CACHE = '/var/cache/flannelette-test'
const LIMIT_MS = 900_000

export interface Toolchain {
  /** A major version; this Node if absent. */
  readonly node?: number
  /** One of `NPM_VERSIONS` in setup.sh; the npm of that Node if absent. */
  readonly npm?: string
}

/** The npm of Debian 12 and 13. */
export const OLDEST_NPM: Toolchain = { npm: '9.2.0' }
export const NEWEST_NPM: Toolchain = { node: 26, npm: '12' }

export interface NpmUser {
  /** Scripts start here. `npm install -g` writes to its folder `global`, whose commands are in PATH. */
  readonly directory: string
  tries(script: string): Promise<CommandResult>
  /** Resolves with the output. */
  succeeds(script: string): Promise<string>
}

export function npmUser({ node, npm }: Toolchain, context: TestContext): NpmUser {
  const tools: string[] = []
  if (npm !== undefined) tools.push(`${CACHE}/npm-${npm}/node_modules/.bin`)
  if (node !== undefined) tools.push(`${CACHE}/node-${node}/bin`)
  const missing = tools.find((folder) => !existsSync(folder))
  if (missing !== undefined) context.skip(`${missing} is missing; npm run test:part -- package installs it`)
  // Not below tmpdir(): Node searches the folders above for packages too, and /tmp may contain some.
  const directory = mkdtempSync('/var/tmp/flannelette-npm-')
  onTestFinished(() => rmSync(directory, { recursive: true }))
  mkdirSync(`${directory}/global/lib`, { recursive: true })
  const path = [`${directory}/global/bin`, ...tools, process.env.PATH].join(':')
  const variables = [`PATH=${path}`, 'npm_config_offline=true', `npm_config_prefix=${directory}/global`]
  const tries = (script: string): Promise<CommandResult> =>
    attempt(['env', '-C', directory, ...variables, 'sh', '-ec', script], { timeoutMs: LIMIT_MS })
  const succeeds = async (script: string): Promise<string> => {
    const { exitCode, stdout, stderr } = await tries(script)
    expect(exitCode, `${script}\n${stderr}`).toBe(0)
    return stdout
  }
  return { directory, tries, succeeds }
}
