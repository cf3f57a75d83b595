// Every program of the host that flannelette or one of its scripts runs. test/programs.test.ts compares the table with the
// sources. Programs that the operator names, such as CNI plugins and the commands of `extension`, are not listed.

export interface HostProgram {
  /** The Debian package, for the remedy of a missing program. */
  readonly debianPackage: string
  /** What does not work without the program. */
  readonly neededBy: string
}

/** Debian package, what needs its programs, and their names. */
const ROWS: readonly (readonly [debianPackage: string, neededBy: string, names: string])[] = [
  ['iproute2', 'the daemon', 'ip'],
  ['iproute2', 'the kernel dataplane', 'bridge'],
  ['iproute2', 'the checks of ports in doctor and why', 'ss'],
  ['iproute2', 'why and the lab', 'tc nstat'],
  ['iputils-ping', 'bench, and probes without root or koffi', 'ping'],
  ['iptables', 'firewall rules', 'iptables iptables-restore iptables-save ip6tables ip6tables-restore ip6tables-save'],
  ['iptables', 'the image', 'iptables-legacy-save'],
  ['iptables', 'the check of filters in a pod, without nft', 'iptables-nft-save ip6tables-nft-save'],
  ['nftables', 'firewall rules without iptables, podman-network, and names without dns:', 'nft'],
  ['ethtool', 'the check of offloads, and the lab', 'ethtool'],
  ['conntrack', 'trace through NAT', 'conntrack'],
  ['wireguard-tools', "the kernel's WireGuard", 'wg'],
  ['wireguard-go', 'WireGuard without the kernel', 'wireguard-go'],
  ['etcd-server', 'a member of the store', 'etcd'],
  ['etcd-client', 'the restore of the store', 'etcdctl etcdutl'],
  ['dpkg', "nothing: without it the check of etcd's version knows no revision of Debian", 'dpkg-query'],
  ['podman', 'podman-network', 'podman'],
  ['docker.io', 'docker-network', 'docker'],
  ['docker.io', 'nothing: its presence shows that Docker has switched forwarding on', 'dockerd'],
  ['kmod', 'the unit, to load modules that the daemon may not load itself', 'modprobe'],
  ['systemd', 'services, on a host with systemd', 'systemctl systemd-notify systemd-run journalctl networkctl'],
  ['systemd', "following firewalld's default zone at once", 'busctl'],
  ['ufw', 'init, join and leave, on a host with ufw', 'ufw'],
  ['firewalld', 'init, join, leave and doctor, on a host with firewalld', 'firewall-cmd firewall-offline-cmd'],
  ['network-manager', 'doctor, on a host with NetworkManager', 'nmcli'],
  ['util-linux', 'attach, the lab, and the checks of pods', 'nsenter unshare flock'],
  ['util-linux', 'nothing: without it a monitor ends a little later than a killed daemon', 'setpriv'],
  ['util-linux', 'trace --wireshark', 'runuser'],
  ['mount', 'the lab, and another directory for the sockets of WireGuard', 'mount'],
  ['hostname', 'the lab', 'hostname'],
  ['bash', 'the shell of the lab', 'bash'],
  ['tcpdump', 'the lab, and trace --connections without libpcap or koffi', 'tcpdump'],
  ['wireshark', 'trace --wireshark', 'wireshark'],
  ['sudo', 'the capture from within Wireshark', 'sudo'],
  ['xdg-utils', 'nothing: without it playground opens no browser', 'xdg-open'],
  ['iperf3', 'bench', 'iperf3'],
  ['sockperf', 'bench', 'sockperf'],
  ['nginx', 'bench --measure apps', 'nginx'],
  ['wrk', 'bench --measure apps', 'wrk'],
  ['redis-server', 'bench --measure apps', 'redis-server'],
  ['redis-tools', 'bench --measure apps', 'redis-benchmark'],
  ['openssh-server', 'bench --measure ssh-100mbit', 'sshd'],
  ['openssh-client', 'bench --measure ssh-100mbit', 'ssh ssh-keygen'],
  ['postgresql', 'two measures of bench', 'postgres initdb pgbench'],
  ['util-linux', 'bench --measure apps', 'setsid'],
  ['git', 'nothing: without it a result of bench names no commit', 'git'],
  ['nebula', 'bench --peer', 'nebula nebula-cert'],
  ['openvswitch-switch', 'bench --peer', 'ovs-vswitchd ovs-vsctl ovsdb-server ovsdb-tool'],
  ['nodejs', 'a tarball without Node', 'node'],
  // BusyBox's versions of the rest are enough.
  ['tar', 'doctor --bundle', 'tar'],
  ['procps', 'one file of doctor --bundle', 'sysctl'],
  ['dash', 'scripts', 'sh'],
  [
    'coreutils',
    'scripts',
    'cat chmod chown cp cut dirname env id ln mkdir od readlink rm rmdir sleep sort tee tr uname',
  ],
  ['findutils', 'scripts', 'find'],
  ['grep', 'scripts', 'grep'],
  ['sed', 'scripts', 'sed'],
]

export const PROGRAMS: ReadonlyMap<string, HostProgram> = new Map(
  ROWS.flatMap(([debianPackage, neededBy, names]) => {
    return names.split(' ').map((name) => [name, { debianPackage, neededBy }] as const)
  }),
)
