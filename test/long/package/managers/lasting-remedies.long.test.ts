// Remedies in three stages: the operator types the printed steps, both hosts reboot, and then the containers must work and the
// host's own firewall must be loaded. Several faults share the boots. The other files of this folder have ufw, firewalld and nft.
import { expect, test } from 'vitest'
import { printedSteps, runSteps } from '../../../support/commands/remedy-steps.ts'
import { GATEWAY } from '../../../support/package/container-host.ts'
import {
  expectClosedService,
  expectTraffic,
  MANAGERS,
  type ManagedHost,
  managerSteps,
  startManagedHosts,
} from '../../../support/package/managed-hosts.ts'
import { HOST_POLL } from '../../../support/package/web-container.ts'

const FIREWALL = 'netfilter-persistent'

/** The owner admits only the web server from outside, and forgets the replies. Another rule masquerades too much. */
const CHANGE_RULES = `
sed -i 's/^COMMIT/:DOCKER-USER - [0:0]\\n-A DOCKER-USER -i eth0 -p tcp --dport 80 -j RETURN\\n-A DOCKER-USER -i eth0 -j DROP\\n&/' /etc/iptables/rules.v4
printf '%s\\n' '*nat' '-A POSTROUTING -o flannel.1 -j MASQUERADE' COMMIT >>/etc/iptables/rules.v4
${MANAGERS[FIREWALL].reload}`

/** Like Tailscale when it accepts a route to the host's own LAN. */
const START_VPN = `
cat >/etc/systemd/system/mesh.service <<END
[Service]
Type=oneshot
ExecStart=ip tuntap add mesh0 mode tun
ExecStart=ip link set mesh0 up
ExecStart=ip route add 192.0.2.0/24 dev mesh0 table 52
ExecStart=ip rule add priority 5270 lookup 52
[Install]
WantedBy=multi-user.target
END
systemctl enable --now mesh`

const doctorOf = ({ machine }: ManagedHost) => machine.run('flannelette doctor --strict 2>&1 || echo failed')

test('remedies for saved rules of iptables, for DOCKER-USER and for routes outlast a reboot', async (context) => {
  const { lan, first, second, onBoth } = await startManagedHosts(context, FIREWALL, 'docker')
  await onBoth((host, peer) => expectTraffic(host, peer, 'docker', 'after the remedies'))

  await first.machine.run(CHANGE_RULES)
  await first.resumeWeb()
  await expect.poll(() => first.machine.run('iptables -S FORWARD'), HOST_POLL).toContain('FLANNEL-FWD')
  expect(await first.fetchInContainer(GATEWAY)).not.toBe('outside')
  const ofReplies = await doctorOf(first)
  expect(ofReplies).toMatch(/reply from .* is dropped by iptables filter DOCKER-USER rule 2.*failed$/s)
  expect(ofReplies).toContain('is masqueraded by')
  await runSteps(managerSteps(ofReplies), (line) => first.machine.run(line))

  for (const damage of [
    `route add blackhole ${second.webAddress}`,
    'route delete 192.0.2.0/24',
    // The kernel ignores its standard rules until it has another one.
    'rule add priority 9 lookup 9; ip rule delete lookup local',
  ]) {
    await first.machine.run(`ip ${damage}`)
    const printed = await first.machine.run(
      `flannelette why ${first.webAddress} ${second.webAddress} || true; flannelette doctor || true`,
    )
    const [repair] = printedSteps(printed).filter(({ command }) =>
      /^ip (route|rule) (add|delete|replace) /.test(command!),
    )
    expect(repair, `${damage}\n${printed}`).toBeDefined()
    expect(printed).toContain('That changes only the running kernel')
    await first.machine.run(repair!.command!)
  }

  await second.machine.run(START_VPN)
  const ofRoutes = await doctorOf(second)
  const exception = printedSteps(ofRoutes).filter(({ command }) => command!.includes('ip rule add'))
  expect(exception, ofRoutes).toHaveLength(2)
  await runSteps(exception, (line) => second.machine.run(line))
  await onBoth((host, peer) => expectTraffic(host, peer, 'docker', 'after the further remedies'))

  await onBoth(({ machine, port }) => machine.reboot(() => lan.connect(port)))
  await onBoth((host) => host.resumeWeb())
  expect(await second.machine.run('ip rule')).toContain('lookup 52')
  await onBoth((host, peer) => expectTraffic(host, peer, 'docker', 'after the reboot'))
  await onBoth(async (host, peer) => {
    await host.machine.run(`systemctl is-active ${FIREWALL}`)
    await expectClosedService(host, peer)
    expect(await host.machine.run('iptables -S INPUT 1')).toContain('-s 192.0.2.99/32')
    expect(await host.machine.run('grep -m1 "^-A FORWARD" /etc/iptables/rules.v4')).toContain('-s 10.0.0.0/8')
    await expect.poll(() => doctorOf(host), HOST_POLL).toContain('nothing wrong found')
  })

  await onBoth(async (host) => {
    await host.machine.run(`sed -i 's/^COMMIT/-I FORWARD 99 -j ACCEPT\\n&/' /etc/iptables/rules.v4
      systemctl restart ${FIREWALL} || true`)
    expect(await doctorOf(host)).toMatch(/netfilter-persistent\.service has failed.*failed$/s)
  })
})
