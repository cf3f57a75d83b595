// Open vSwitch's userspace datapath as a peer of the benchmark, as its guide "Userspace Tunneling" sets it up: one bridge
// has the link and its address, another the VXLAN port. AF_XDP and DPDK are not used: their threads would spin on the
// cores that all contestants share.
import { IPV4_OVERHEAD_BYTES } from '../../../dataplane/index.ts'
import { makeDirectory } from '../../base/directories.ts'
import { run } from '../../host/command.ts'
import { batch } from '../../host/ip.ts'
import { startInNamespace } from '../../learn/lab/daemon-process.ts'
import { UNDERLAY_INTERFACE, UNDERLAY_PREFIX_LENGTH } from '../../learn/lab/plan.ts'
import { type PeerOverlay, type PeerSite, transitAddress } from './overlay.ts'

const OUTER = 'br-phy'
const INNER = 'br-int'
/** Packets that wait for the switch in a bridge's TAP: a window of TCP, which arrives in segments. */
const QUEUE_PACKETS = 4096

const directoryOf = ({ name, file }: PeerSite): string => file(`${name}-ovs`)
/** The programs find each other, and put their sockets, by this variable. */
const environment = (site: PeerSite): string[] => [`OVS_RUNDIR=${directoryOf(site)}`]

export const OVS: PeerOverlay = {
  program: 'ovs-vswitchd',
  about: 'VXLAN in the userspace datapath, without DPDK and AF_XDP',
  needs: ['ovsdb-server', 'ovsdb-tool', 'ovs-vsctl'],
  device: () => INNER,
  environment,
  async prepare(site) {
    const database = `${directoryOf(site)}/conf.db`
    makeDirectory(directoryOf(site))
    await run(['ovsdb-tool', 'create', database])
    const server = ['ovsdb-server', database, `--remote=punix:${directoryOf(site)}/db.sock`]
    startInNamespace(site.namespace, ['env', ...environment(site), ...server], site.file(`${site.name}.log`))
    const commands = settings(site).flatMap((command) => ['--', ...command.split(' ')])
    await site.retry(['env', ...environment(site), 'ovs-vsctl', '--no-wait', ...commands])
    return []
  },
  async configure({ number, namespace, underlayAddress, other, retry }) {
    for (const bridge of [OUTER, INNER]) await retry(['ip', 'link', 'show', bridge])
    const commands = [
      // The kernel sees the link's packets too, and would answer ARP for the bridge.
      `link set dev ${UNDERLAY_INTERFACE} arp off`,
      `address flush dev ${UNDERLAY_INTERFACE}`,
      `address add ${underlayAddress}/${UNDERLAY_PREFIX_LENGTH} dev ${OUTER}`,
      `link set dev ${OUTER} up`,
      `address add ${transitAddress(number)}/24 dev ${INNER}`,
      `link set dev ${INNER} txqueuelen ${QUEUE_PACKETS} up`,
      `route add ${other.subnet} via ${transitAddress(3 - number)}`,
    ]
    await batch('ip', commands, { namespace })
  },
}

/** Commands of `ovs-vsctl`. The outer bridge must not take the link's MAC, or the kernel would receive each packet too. */
function settings({ number, mtuBytes, other }: PeerSite): string[] {
  return [
    'init',
    `add-br ${OUTER}`,
    `set bridge ${OUTER} datapath_type=netdev other_config:hwaddr=02:00:00:00:00:0${number}`,
    `add-port ${OUTER} ${UNDERLAY_INTERFACE}`,
    `add-br ${INNER}`,
    `set bridge ${INNER} datapath_type=netdev`,
    `set interface ${INNER} mtu_request=${mtuBytes - IPV4_OVERHEAD_BYTES.vxlan}`,
    `add-port ${INNER} vxlan`,
    `set interface vxlan type=vxlan options:key=1 options:remote_ip=${other.underlayAddress}`,
  ]
}
