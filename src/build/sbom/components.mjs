// Describes npm packages and a Node runtime as components of CycloneDX 1.6. Scanners find a component by
// its package URL (purl), and Node by its name in the Common Platform Enumeration (CPE).
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** @typedef {{ type: string, name: string, version?: string, purl: string, [field: string]: unknown }} Component */

/** Other files of this name only set the module type of a folder. */
const MANIFEST = /(^|\/node_modules\/)(@[^/]+\/)?[^/]+\/package\.json$/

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
