// With DirectRouting, the queries of a peer arrive on the underlay interface, which the rules for the tunnel do not open.
import { expect, test } from 'vitest'
import { expectNamedPeer, startManagedHosts } from '../../../support/package/managed-hosts.ts'
import { HOST_POLL } from '../../../support/package/web-container.ts'

test.for(['firewalld', 'ufw', 'nftables'] as const)(
  'under %s, one round of remedies cures names',
  async (firewall, context) => {
    const { first, onBoth } = await startManagedHosts(context, firewall, 'podman')
    await first.machine.run('flannelette network set Backend.DirectRouting=true')
    await onBoth(async (host, peer) => {
      await expect.poll(() => host.machine.run(`ip route get ${peer.webAddress}`), HOST_POLL).toContain('dev eth0')
      await host.machine.run('flannelette status --wait')
      const printed = await host.follow('flannelette doctor || true')
      // The policy that podman-network has printed for firewalld covers all devices.
      if (firewall !== 'firewalld') expect(printed).toContain('other hosts need DNS')
    })
    await onBoth((host, peer) => expectNamedPeer(host, peer, 'after the remedies'))
    await onBoth(({ machine }) =>
      expect.poll(() => machine.run('flannelette doctor --peers --strict'), HOST_POLL).toContain('nothing wrong found'),
    )
  },
)
