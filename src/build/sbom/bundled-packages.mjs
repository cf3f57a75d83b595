// Records the npm packages whose code each bundle holds. package.json cannot say that: it lists them among the tools of
// development, and the bundler leaves out many of their dependencies.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

const RECORDS = fileURLToPath(new URL('../../../dist/bundled', import.meta.url))
/** The id of a module that the bundler has generated does not begin with a slash. */
const PACKAGE_DIRECTORY = /^(?=\/).*\/node_modules\/(?:@[^/]+\/)?[^/]+/

/**
 * @param {string} bundle a name that no other bundle has
 * @returns {import('rolldown').Plugin}
 */
export function recordPackages(bundle) {
  return {
    name: 'record-packages',
    generateBundle(_options, files) {
      const modules = Object.values(files).flatMap(({ moduleIds = [] }) => moduleIds)
      const directories = new Set(modules.flatMap((path) => PACKAGE_DIRECTORY.exec(path) ?? []))
      mkdirSync(RECORDS, { recursive: true })
      writeFileSync(`${RECORDS}/${bundle}.json`, JSON.stringify([...directories]))
    },
  }
}

/**
 * Returns the directories of the packages in all bundles.
 * @returns {string[]}
 */
export function readBundledPackages() {
  const directories = readdirSync(RECORDS).flatMap((name) => JSON.parse(readFileSync(`${RECORDS}/${name}`, 'utf8')))
  return [...new Set(directories)].sort()
}
