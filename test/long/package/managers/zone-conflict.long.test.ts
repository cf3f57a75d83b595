// The repair of hosts whose operator has typed the commands for firewalld that release 0.4 printed.
import { expect, test } from 'vitest'
import { expectTraffic, startManagedHosts } from '../../../support/package/managed-hosts.ts'

const EARLIER_REMEDY = `
rm /etc/firewalld/zones/flannel.xml /etc/firewalld/policies/flannel-pods.xml
firewall-cmd --reload
firewall-cmd --permanent --new-zone=flannel
firewall-cmd --permanent --zone=flannel --add-forward
firewall-cmd --permanent --zone=flannel --add-interface=docker-flannel --add-interface=flannel.1
firewall-cmd --reload`

test("one round of remedies returns Docker's bridge to its zone, before and after a reboot", async (context) => {
  const { lan, onBoth } = await startManagedHosts(context, 'firewalld', 'docker')
  await onBoth(async (host) => {
    await host.machine.run(EARLIER_REMEDY)
    const printed = await host.follow('flannelette doctor || true')
    expect(printed).toContain('ZONE_CONFLICT')
    expect(printed).not.toContain('restart docker')
  })
  await onBoth((host, peer) => expectTraffic(host, peer, 'docker', 'after the repair beside a running Docker'))

  await onBoth(async (host) => {
    await host.machine.run(EARLIER_REMEDY)
    await host.machine.reboot(() => lan.connect(host.port))
  })
  await onBoth(async (host) => {
    await host.machine.run('flannelette status --wait')
    expect(await host.machine.run('flannelette doctor || true')).toContain('ZONE_CONFLICT')
    expect(await host.follow('flannelette docker-network')).toContain('ZONE_CONFLICT')
    await host.resumeWeb()
  })
  await onBoth((host, peer) => expectTraffic(host, peer, 'docker', 'after the repair of the failed network'))
  await onBoth(({ machine }) => machine.run('flannelette doctor'))
})
