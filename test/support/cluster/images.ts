// The programs and images of the test cluster. setup.sh installs the programs, and images.sh builds the images.
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { isInstalled } from '../../../src/host/command.ts'

const CACHE = '/var/cache/flannelette-test'
/** The benchmark's copy of this file cannot import that of the tests. */
const RELEASE = /OLDEST_PEER.*commit: '(\w{8})/.exec(readFileSync('test/support/compat/releases.ts', 'utf8'))![1]!

export const PROGRAMS = `${CACHE}/kubernetes/bin`

/** Tests and benchmarks run at the top of the clone. The benchmark's copy of this file is in dist/, without the scripts. */
export const SCRIPTS = resolve('test/support/cluster')
/** The clone and Node. A node sees them also if they are below a folder that it replaces, such as /opt. */
export const SHARED_FOLDERS = [resolve('.'), dirname(process.execPath)]

export const IMAGES = {
  /** The name in the manifests. */
  current: `flannelette:${JSON.parse(readFileSync('package.json', 'utf8')).version}`,
  /** A second tag of the current image. */
  next: 'flannelette:next',
  release: `flannelette:${RELEASE}`,
  tools: 'localhost/tools:1',
} as const

/** The manifests and the chart of the release. */
export const RELEASE_DEPLOY = `${CACHE}/releases/${RELEASE}/docs/deploy`

/** Returns the archives whose images a node has. */
export function imageArchives(withRelease: boolean): string[] {
  const current =
    process.env.FLANNELETTE_TEST_IMAGE ??
    execFileSync('bash', [`${SCRIPTS}/images.sh`, 'path'], { encoding: 'utf8' }).trim()
  const names = withRelease ? ['tools', RELEASE] : ['tools']
  // The release may have the same version, and the archive that is imported last gets that tag.
  const archives = [...names.map((name) => `${CACHE}/images/${name}.tar`), current]
  const missing = archives.find((archive) => !existsSync(archive))
  if (missing !== undefined) throw new Error(`the image ${missing} is missing; npm run test:part -- cluster builds it`)
  return archives
}

/** Returns why this machine cannot run a cluster, if it cannot. */
export function clusterBlocker(withRelease = false): string | undefined {
  if (!existsSync(`${PROGRAMS}/kubelet`)) {
    return isInstalled('micromamba')
      ? `the kubelet is not in ${PROGRAMS}; npm run test:part -- cluster installs it`
      : 'micromamba is missing, which installs Kubernetes and Helm from conda-forge'
  }
  if (withRelease && !existsSync(RELEASE_DEPLOY)) return `this clone lacks the commit ${RELEASE}`
  return undefined
}
