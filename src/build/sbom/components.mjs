// Describes npm packages, a Node runtime and Debian's packages as components of CycloneDX 1.6. Scanners find a component by
// its package URL (purl), and Node by its name in the Common Platform Enumeration (CPE).
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parseEnv } from 'node:util'

/** @typedef {{ type: string, name: string, version?: string, purl: string, [field: string]: unknown }} Component */

/** Other files of this name only set the module type of a folder. */
const MANIFEST = /(^|\/node_modules\/)(@[^/]+\/)?[^/]+\/package\.json$/
const DPKG_FIELDS = ['db:Status-Status', 'Package', 'Version', 'Architecture', 'source:Package', 'source:Version']

/**
 * @param {string} directory
 * @returns {Component}
 */
export function npmComponent(directory) {
  const { name, version, license } = JSON.parse(readFileSync(`${directory}/package.json`, 'utf8'))
  const purl = `pkg:npm/${name.replace('@', '%40')}@${encodeURIComponent(version)}`
  const licenses = typeof license === 'string' ? [{ expression: license }] : undefined
  return { type: 'library', name, version, purl, licenses }
}

/**
 * @param {string} modules a directory node_modules
 * @returns {Component[]}
 */
export function installedComponents(modules) {
  const manifests = readdirSync(modules, { recursive: true }).filter((path) => MANIFEST.test(path))
  return manifests.map((path) => npmComponent(join(modules, dirname(path))))
}

/**
 * A runtime for another platform cannot be run, but a release has its own URL. Any other build is listed without a version.
 * @param {string} runtime
 * @returns {Component}
 */
export function nodeComponent(runtime) {
  const node = { type: 'application', name: 'node', purl: 'pkg:generic/node', licenses: [{ expression: 'MIT' }] }
  const version = /\/download\/release\/v(\d+\.\d+\.\d+)\//.exec(readFileSync(runtime, 'latin1'))?.[1]
  if (version === undefined) return node
  return { ...node, version, purl: `${node.purl}@${version}`, cpe: `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*` }
}

/**
 * Returns the operating system and its packages. Debian's advisories name source packages, which `upstream` gives.
 * @param {string} directory holds the system's os-release, and the file `status` of dpkg
 * @returns {Component[]}
 */
export function debianComponents(directory) {
  const { ID: system, VERSION_ID: release = 'sid' } = parseEnv(readFileSync(`${directory}/os-release`, 'utf8'))
  const components = [
    { type: 'operating-system', name: system, version: release, purl: `pkg:generic/${system}@${release}` },
  ]
  const format = DPKG_FIELDS.map((field) => `\${${field}}`).join(' ')
  const query = [`--admindir=${directory}`, '--show', `--showformat=${format}\n`]
  for (const line of execFileSync('dpkg-query', query, { encoding: 'utf8' }).split('\n')) {
    const [status, name, version, arch, source, sourceVersion] = line.split(' ')
    if (status !== 'installed') continue
    const upstream = encodeURIComponent(`${source}@${sourceVersion}`)
    const qualifiers = `arch=${arch}&distro=${system}-${release}&upstream=${upstream}`
    const purl = `pkg:deb/${system}/${encodeURIComponent(name)}@${encodeURIComponent(version)}?${qualifiers}`
    components.push({ type: 'library', name, version, purl })
  }
  return components
}
