// A daemon whose page the test can reach: the test's namespace has a link to the daemon's.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import type { FlanneldHost } from '../flanneld/flanneld-host.ts'
import { ip } from '../host/own-namespace.ts'
import { daemonArguments, type Host, RunningDaemon, startDaemon, twoHosts } from '../lab/daemon-under-test.ts'

/** Files that run at the same time share a namespace, so each worker has its link and its network. */
const WORKER = process.env.VITEST_POOL_ID
const LINK = `flx-web${WORKER}`
const NETWORK = `198.19.${WORKER}`

export const WEB_FLAG = `--web-listen=${NETWORK}.2:9402`

function linkTo(host: Host): void {
  ip('link', 'add', LINK, 'up', 'type', 'veth', 'peer', 'name', 'web', 'netns', host.namespace)
  onTestFinished(() => void ip('link', 'delete', LINK))
  ip('address', 'add', `${NETWORK}.1/30`, 'dev', LINK)
  ip('-n', host.namespace, 'address', 'add', `${NETWORK}.2/30`, 'dev', 'web')
  ip('-n', host.namespace, 'link', 'set', 'web', 'up')
}

/** Serves the page of a node of flanneld, and resolves with its URL. */
export async function pageOfFlanneld(node: FlanneldHost, ...flags: string[]): Promise<string> {
  linkTo(node.host)
  const serve = node.commandLine('doctor', '--flanneld', WEB_FLAG, ...flags)
  const server = new RunningDaemon(node.host, ['sh', '-c', 'exec "$@" >&2', 'sh', ...serve])
  await expect.poll(() => server.output).toContain('Ctrl-C')
  return /http:\S+/.exec(server.output)![0]
}

/** Starts the daemon through the wrapper, and one peer. Call inside a test. */
export async function nodeWithPage(
  wrapper: readonly string[] = [],
  flags: readonly string[] = [],
  peerFlags: readonly string[] = [],
) {
  const [host, other] = twoHosts()
  linkTo(host)
  const peer = startDaemon(other, peerFlags)
  const daemon = new RunningDaemon(host, [...wrapper, ...daemonArguments(host, [WEB_FLAG, ...flags])])
  await daemon.ready(1)
  await peer.ready(1)
  const urlFile = join(host.stateDirectory, 'web-url')
  return { host, other, daemon, peer, urlFile, url: readFileSync(urlFile, 'utf8').trim() }
}
