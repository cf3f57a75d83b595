// A daemon whose page the test can reach: the test's namespace has a link to the daemon's.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { ip } from '../host/own-namespace.ts'
import { readyDaemon, startDaemon, twoHosts } from '../lab/daemon-under-test.ts'

export const WEB_FLAG = '--web-listen=198.18.7.2:9402'

/** Starts the daemon and one peer. Call inside a test. */
export async function nodeWithPage() {
  const [host, other] = twoHosts()
  ip('link', 'add', 'flannelette-web', 'up', 'type', 'veth', 'peer', 'name', 'web', 'netns', host.namespace)
  onTestFinished(() => void ip('link', 'delete', 'flannelette-web'))
  ip('address', 'add', '198.18.7.1/30', 'dev', 'flannelette-web')
  ip('-n', host.namespace, 'address', 'add', '198.18.7.2/30', 'dev', 'web')
  ip('-n', host.namespace, 'link', 'set', 'web', 'up')
  const peer = startDaemon(other)
  const daemon = await readyDaemon(host, 1, [WEB_FLAG])
  await peer.ready(1)
  const urlFile = join(host.stateDirectory, 'web-url')
  return { host, daemon, peer, urlFile, url: readFileSync(urlFile, 'utf8').trim() }
}
