// A host in the test of all pairs, with the firewall that its owner had set up before flannelette came.
import { attempt } from '../../../src/host/command.ts'
import { ip } from '../host/own-namespace.ts'
import type { CleanMachine } from '../package/clean-machine.ts'
import { NEW_MACHINE } from '../package/compose-site.ts'
import { bootContainerHost, MANAGER_ROOTS } from '../package/container-host.ts'
import { MANAGERS } from '../package/managed-hosts.ts'
import type { Choice, Debian } from './choices.ts'
import type { Outlet } from './internet.ts'

/** test/support/setup.sh downloads Debian's packages of dnsmasq and WireGuard into these folders. */
export const SERVICE_PACKAGES = {
  12: '/var/cache/flannelette-test/bookworm-services',
  13: '/var/cache/flannelette-test/trixie-services',
} as const

const NFTABLES = `
cat >/etc/nftables.conf <<END
flush ruleset

table inet filter {
  chain input {
    type filter hook input priority filter; policy drop;
    ct state established,related accept
    iifname lo accept
    meta l4proto { icmp, ipv6-icmp } accept
    tcp dport 22 accept
  }
  chain forward {
    type filter hook forward priority filter; policy drop;
  }
}
END
systemctl enable --now nftables`

/**
 * A real host brings its link up after network-pre.target, and so after its firewall. This one has its link from the start, and would
 * forward a neighbour's packet as soon as sysctl.d has switched forwarding on. So a rule stands in for the link that is still down.
 */
const LINK_IS_DOWN = 'priority 53 iif eth0 blackhole'
const NETWORK_SERVICE = `
cat >/etc/systemd/system/link-up.service <<END
[Unit]
DefaultDependencies=no
After=network-pre.target
Before=network.target network-online.target
[Service]
Type=oneshot
ExecStart=ip -4 rule del ${LINK_IS_DOWN}
ExecStart=ip -6 rule del ${LINK_IS_DOWN}
[Install]
WantedBy=multi-user.target
END
systemctl --quiet enable link-up`

/** A reload of the file would also flush the rules of the engine. */
const openInNftables = (rule: string): string =>
  `nft add rule inet filter input ${rule}; sed -i '/tcp dport 22/a ${rule}' /etc/nftables.conf`

interface Firewall {
  readonly start: string
  readonly open: (protocol: string, port: number) => string
}

const FIREWALLS: Record<Choice['firewall'], Firewall> = {
  'no firewall': { start: '', open: () => '' },
  ufw: {
    start: MANAGERS.ufw.start(),
    open: (protocol, port) => `ufw allow in on eth0 to any port ${port} proto ${protocol}`,
  },
  firewalld: {
    start: MANAGERS.firewalld.start(),
    open: (protocol, port) =>
      `firewall-cmd --permanent --zone=work --add-port=${port}/${protocol}; firewall-cmd --reload`,
  },
  nftables: {
    start: NFTABLES,
    open: (protocol, port) => openInNftables(`iifname eth0 ${protocol} dport ${port} accept`),
  },
}

export interface SiteHostPlan {
  readonly name: string
  readonly debian: Debian
  readonly firewall: Choice['firewall']
  readonly outlet: Outlet
}

export class SiteHost {
  readonly name: string
  readonly debian: Debian
  readonly outlet: Outlet
  readonly machine: CleanMachine
  readonly #firewall: Firewall

  private constructor({ name, debian, firewall, outlet }: SiteHostPlan, machine: CleanMachine) {
    this.name = name
    this.debian = debian
    this.outlet = outlet
    this.machine = machine
    this.#firewall = FIREWALLS[firewall]
  }

  /** @param shared is /mnt on the host, and has a copy of the folder of {@link SERVICE_PACKAGES}, named after its version */
  static async boot(plan: SiteHostPlan, shared: string): Promise<SiteHost> {
    const machine = await bootContainerHost(plan.name, plan.outlet.connect(), MANAGER_ROOTS[plan.debian], shared)
    const host = new SiteHost(plan, machine)
    await machine.run(`${NEW_MACHINE}\n${NETWORK_SERVICE}\n${host.#firewall.start}`)
    return host
  }

  /** Stands for `apt-get install`. */
  async install(...packages: string[]): Promise<void> {
    const files = packages.map((name) => (name === 'flannelette' ? `${name}_*.deb` : `${this.debian}/${name}_*.deb`))
    await this.machine.run(`dpkg --install --skip-same-version ${files.join(' ')}`)
  }

  async openPort(protocol: string, port: number): Promise<void> {
    await this.machine.run(this.#firewall.open(protocol, port))
  }

  async reboot(): Promise<void> {
    await this.machine.reboot(() => {
      const namespace = this.outlet.connect()
      for (const family of ['-4', '-6']) ip('-n', namespace, family, 'rule', 'add', ...LINK_IS_DOWN.split(' '))
      return namespace
    })
  }

  /** Runs an applet of BusyBox on another machine of the host's link. Resolves with all its output, also if it fails. */
  async askFromLan(...applet: string[]): Promise<string> {
    const { stdout, stderr } = await attempt(['timeout', '5', 'busybox', ...applet], {
      namespace: this.outlet.neighbour,
    })
    return stdout + stderr
  }
}
