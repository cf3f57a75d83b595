// On Debian 13, an open connection to a stable address outlasts a flush of the firewall, although its server keeps sending.
import { expect, test } from 'vitest'
import { NamedProjects } from '../../support/package/named-projects.ts'
import { packInto } from '../../support/package/release.ts'
import { BUSYBOX_IMAGE, HOST_POLL } from '../../support/package/web-container.ts'

const RUN = `docker run -d --network flannelette --stop-signal KILL`
const PUBLISH = `busybox nc -ll -p 6379 -e busybox yes`
/** The pauses keep the window open, so that the server's packets never stop for long. */
const SUBSCRIBE = `busybox nc feed.any.internal 6379 |
  while busybox head -c 20000 | busybox wc -c | busybox grep 20000; do :; done`

test('a subscriber goes on receiving after each flush of its host', { timeout: 1_500_000 }, async (context) => {
  const hosts = new NamedProjects('docker', context)
  await packInto(hosts.shared)
  await hosts.start('.deb')
  const [server, client] = [hosts.site.host(1), hosts.site.host(2)]
  await server.run(`${RUN} --name feed --entrypoint '' ${BUSYBOX_IMAGE} ${PUBLISH}`)
  await expect.poll(() => client.run('flannelette names list'), HOST_POLL).toMatch(/^feed.* running/m)
  await client.run(`${RUN} --interactive --name reader --entrypoint '' ${BUSYBOX_IMAGE} busybox sh -c '${SUBSCRIBE}'`)
  const received = async () => Number(await client.run('docker logs reader | wc -l'))
  for (let flushes = 0; flushes < 4; flushes++) {
    // More than the buffers of the connection can hold.
    const before = await received()
    await expect.poll(received, HOST_POLL).toBeGreaterThan(before + 500)
    await client.run('nft flush ruleset')
  }
  await client.run('nft list ruleset >/run/saved.nft; unshare --net nft -f /run/saved.nft')
})
