// Writes dist/flannelette.cdx.json, the software bill of materials (SBOM). Each step that adds software extends it:
//
//   main.mjs bundles               the build: the packages in the bundles; also writes their licenses
//   main.mjs package ROOT          a .deb or tarball: ROOT/node_modules, and ROOT/node if it exists
//
// The image adds nothing. Scanners read dpkg's own list there, and Trivy would let ours replace it, and so miss advisories.
// The list has no time and no serial number, so that the same commit gives the same bytes.
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { readBundledPackages } from './bundled-packages.mjs'
import { installedComponents, nodeComponent, npmComponent } from './components.mjs'

const PROJECT = fileURLToPath(new URL('../../..', import.meta.url))
const [step, root = PROJECT] = process.argv.slice(2)
const listFile = `${root}/dist/flannelette.cdx.json`

/** @param {import('./components.mjs').Component[]} components */
function writeList(components) {
  const byPurl = new Map(components.map((component) => [component.purl, component]))
  const list = {
    bomFormat: 'CycloneDX',
    specVersion: '1.6',
    version: 1,
    metadata: { component: { ...npmComponent(root), type: 'application' } },
    components: [...byPurl.keys()].sort().map((purl) => ({ 'bom-ref': purl, ...byPurl.get(purl) })),
  }
  // The trees of all packages share the old file as a hard link.
  rmSync(listFile, { force: true })
  writeFileSync(listFile, `${JSON.stringify(list, null, 2)}\n`)
}

/** @param {import('./components.mjs').Component[]} added */
function extendList(added) {
  const { components } = JSON.parse(readFileSync(listFile, 'utf8'))
  writeList([...components, ...added])
}

/** @param {string} directory */
function licenseText(directory) {
  const { name, version, license } = JSON.parse(readFileSync(`${directory}/package.json`, 'utf8'))
  const file = readdirSync(directory).find((entry) => /^licen[cs]e/i.test(entry))
  return `${name} ${version}: ${license}\n\n${file === undefined ? '' : readFileSync(`${directory}/${file}`, 'utf8')}`
}

if (step === 'bundles') {
  const directories = readBundledPackages()
  writeList(directories.map(npmComponent))
  writeFileSync(`${root}/dist/src/BUNDLED-LICENSES`, directories.map(licenseText).join('\n\n'))
} else if (step === 'package') {
  const runtimes = existsSync(`${root}/node`) ? [nodeComponent(`${root}/node`)] : []
  extendList([...installedComponents(`${root}/node_modules`), ...runtimes])
} else {
  throw new Error('usage: main.mjs bundles | package ROOT')
}
