// The files of a package that users and installed units can name, each as a line of mode and path.
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../../../src/host/command.ts'

/** Only the program names its modules, and test/printed-links.test.ts covers the pages of the manual. */
const MAY_MOVE = /(^|[ /])(dist|node_modules)\/|\.(md|svg|png|cast)$/

const LISTING_OPTIONS = { timeoutMs: 120_000 }

/** Lists a .deb, or a tarball of `npm run dist` without its top folder. */
export async function archiveListing(path: string): Promise<string[]> {
  const command = path.endsWith('.deb') ? ['dpkg-deb', '--contents', path] : ['tar', '-tvf', path]
  const rows = (await run(command, LISTING_OPTIONS)).matchAll(/^([-hl])(\S+) .*? \d\d:\d\d [^/]+\/(\S+)/gm)
  return lasting([...rows].map(([, , mode, name]) => `${mode} ${name}`))
}

/** Lists what `npm pack` takes from a built tree. */
export async function npmListing(root: string): Promise<string[]> {
  const output = await run(
    ['env', '-C', root, 'npm', 'pack', '--dry-run', '--json', '--ignore-scripts'],
    LISTING_OPTIONS,
  )
  const [{ files }] = JSON.parse(output.slice(output.indexOf('[\n'))) as [{ files: { path: string; mode: number }[] }]
  return lasting(files.map(({ path, mode }) => `${npmMode(mode)} ${path}`))
}

/** Returns the lines of `npmListing` that an installed package lacks, or has with a different mode. */
export function missingIn(installed: string, listing: readonly string[]): string[] {
  return listing.filter((line) => {
    const [mode, path] = line.split(' ')
    const found = statSync(join(installed, path!), { throwIfNoEntry: false })
    return found === undefined || npmMode(found.mode) !== mode
  })
}

/** npm takes the other bits from the umask. */
function npmMode(mode: number): string {
  return mode & 0o100 ? 'rwx' : 'rw-'
}

function lasting(lines: readonly string[]): string[] {
  return lines.filter((line) => !MAY_MOVE.test(line))
}
