// The remedies for firewalld move the pods' bridge into a zone, which must not close a port of the host to them.
import { expect, test } from 'vitest'
import { startDocker } from '../../../support/package/container-host.ts'
import { expectTraffic, startManagedHosts } from '../../../support/package/managed-hosts.ts'
import { BUSYBOX_IMAGE, HOST_POLL } from '../../../support/package/web-container.ts'

const STATE = 'ls /sys/class/net; ip -4 -oneline address; ip -4 route; nft --stateless list ruleset'

test('after the remedies, pods reach the open ports of their host, and doctor finds nothing with Docker or Podman', async (context) => {
  const settings = `firewall-cmd --permanent --add-port=10250/tcp; firewall-cmd --permanent --add-service=kube-apiserver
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

  await onBoth(async (host) => {
    const { machine } = host
    const engine = host.port === 1 ? 'docker' : 'podman'
    if (engine === 'docker') await startDocker(machine)
    await host.follow(`flannelette ${engine}-network`)
    for (const port of [8080, 8081]) {
      await machine.run(
        `${engine} run -d --network flannelette --stop-signal KILL -p ${port}:80 ${BUSYBOX_IMAGE} httpd -f`,
      )
    }
    await expect.poll(() => machine.run('iptables -S FORWARD'), HOST_POLL).toContain('FLANNEL-FWD')
    const before = await machine.run(STATE)
    const { exitCode, stdout } = await machine.attempt('flannelette doctor --strict')
    console.log(stdout)
    expect.soft(exitCode).toBe(0)
    expect.soft(stdout).toMatch(new RegExp(`^pod on ${engine}\\S+ +gateway, local pod\\b.* works$`, 'm'))
    expect.soft(stdout).toMatch(/published port 8081.* works/)
    expect.soft(await machine.run(STATE)).toBe(before)
  })
})
