// What a daemon leaves on its host when it ends, and what it does not touch.
import { expect, test } from 'vitest'
import { CONFIG, networkStateOf, readyDaemon, twoHosts, writeConfig } from '../../support/lab/daemon-under-test.ts'

test.each(['SIGTERM', 'SIGKILL'] as const)(
  'after %s flanneld finds no device or route of the udp backend',
  async (signal) => {
    const [host] = twoHosts()
    writeConfig(host.store, { ...CONFIG, Backend: { Type: 'udp' } })
    const { links, routes } = networkStateOf(host)
    const daemon = await readyDaemon(host, 0)
    expect(networkStateOf(host).links).toContain('flannel0')
    await daemon.end(signal)
    await expect.poll(() => networkStateOf(host), { timeout: 15_000 }).toMatchObject({ links, routes })
  },
)
