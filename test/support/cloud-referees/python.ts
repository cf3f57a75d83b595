// The Python packages that referee the clients of the clouds. test/support/setup.sh installs them.
import { existsSync, readdirSync } from 'node:fs'
import type { TestContext } from 'vitest'

const FOLDER = '/var/cache/flannelette-test/cloud-referees'

/** Skips the test without the packages. */
export function requireReferees(context: TestContext): void {
  if (existsSync(`${FOLDER}/complete`)) return
  context.skip('moto and the discovery document are missing: npm run test:all installs them where Python exists')
}

/** The command line of one of their programs, with these variables and no others: no key of the machine reaches it. */
export function refereeCommand(variables: Record<string, string>, program: string, ...words: string[]): string[] {
  const settings = Object.entries({ HOME: '/nonexistent', ...variables }).map(([name, value]) => `${name}=${value}`)
  return ['env', '-i', ...settings, `${FOLDER}/bin/${program}`, ...words]
}

/** The path of a file of an installed package. */
export function packageFile(path: string): string {
  return `${FOLDER}/lib/${readdirSync(`${FOLDER}/lib`)[0]}/site-packages/${path}`
}
