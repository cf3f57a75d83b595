// The printed remedies against Debian's firewalld, with each way to connect containers.
import { expect, test } from 'vitest'
import { ENGINES, expectTraffic, startManagedHosts, tryManager } from '../../../support/package/managed-hosts.ts'
import { HOST_POLL } from '../../../support/package/web-container.ts'

test.for(ENGINES)('%s works after one round of remedies', (engine, context) => tryManager(context, 'firewalld', engine))

test('direct routes work after one round of remedies', (context) =>
  tryManager(context, 'firewalld', 'attach', { backend: 'host-gw' }))

test('pods still reach the open ports of their host after the remedies, and no closed one', async (context) => {
  const settings = `firewall-cmd --permanent --add-port=10250/tcp --add-service=kube-apiserver
    firewall-cmd --permanent --add-rich-rule='rule family=ipv4 port port=9100 protocol=tcp accept'; firewall-cmd --reload`
  const { onBoth } = await startManagedHosts(context, 'firewalld', 'attach', { settings })
  await onBoth(async (host, peer) => {
    await expectTraffic(host, peer, 'attach', 'after the remedies')
    const name = `host${host.port}`
    for (const port of [10250, 6443, 9100, 9000]) {
      const server = `${host.address}:${port}`
      await host.machine.run(`systemd-run busybox httpd -f -h / -p ${port}`)
      await expect.poll(() => host.fetch(server), HOST_POLL).toBe(name)
      if (port === 9000) expect(await host.fetchInContainer(server)).not.toBe(name)
      else await expect.poll(() => host.fetchInContainer(server), HOST_POLL).toBe(name)
    }
  })
})
