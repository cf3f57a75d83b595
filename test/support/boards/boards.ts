// The hosts of `npm run test:boards`: what each is made of, and what it lacks.
import type { KernelFeatureName } from '../../../src/host/kernel-features.ts'
import type { IptablesVariant } from './disk.ts'
import { imitatedLinux4, inQemu, type Machine } from './machines.ts'
import { arm64DebPackage, type BoardPackage, debPackage, tarballPackage } from './packages.ts'

/** As `status` names them. */
export const UDP_OFFLOADS = ['udp-gso', 'udp-gro', 'tun-uso'] as const

export interface Board {
  /** test/support/setup.sh installs it. */
  readonly root: string
  readonly machine: Machine
  readonly package: BoardPackage
  /** What `uname -rm` prints. */
  readonly kernel: RegExp
  /** The variant behind the name `iptables`. */
  readonly iptables: IptablesVariant
  /** The variant that works on this kernel; `null` without netfilter. */
  readonly workingIptables: IptablesVariant | null
  /** What `doctor` must name as missing, and nothing else. */
  readonly lacks: readonly KernelFeatureName[]
  /** Those of {@link UDP_OFFLOADS} that the node can use. */
  readonly udpOffloads: readonly (typeof UDP_OFFLOADS)[number][]
  /** False if the kernel does not report the type of a TUN. */
  readonly describesTun: boolean
}

const DEBIAN_11 = '/var/cache/flannelette-test/board-11-amd64'
const DEBIAN_12 = '/var/cache/flannelette-test/board-12-amd64'
const DEBIAN_13_ARM64 = '/var/cache/flannelette-test/board-13-arm64'

const DEVICES = ['tun', 'veth', 'bridge']
/** The network modules of arm64's defconfig in Linux 4.16, by their names of today. */
const MAINLINE_MODULES = [
  ...DEVICES,
  ...['iptable_filter', 'iptable_nat', 'iptable_mangle', 'ip6table_filter', 'ip6table_nat'],
  ...['xt_MASQUERADE', 'xt_nat', 'xt_conntrack', 'xt_addrtype', 'xt_tcpudp', 'ipt_REJECT'],
]
/** Those of NXP's imx_v8_defconfig, but nf_tables has no NAT, so only legacy iptables can masquerade. */
const NXP_MODULES_WITHOUT_NFT_NAT = [
  ...MAINLINE_MODULES,
  ...['xt_mark', 'br_netfilter', 'nf_conntrack_netlink', 'nf_tables', 'nft_compat', 'nft_masq', 'nft_ct'],
]
const NXP_MODULES = [...NXP_MODULES_WITHOUT_NFT_NAT, 'nft_chain_nat', 'nft_nat']

const DEBIAN_12_BOARD = {
  root: DEBIAN_12,
  package: tarballPackage,
  kernel: /^6\..* x86_64$/,
  udpOffloads: ['udp-gso', 'udp-gro'],
  describesTun: true,
} as const

/** Debian's default variant of iptables does not work here. */
export const MAINLINE_DEFCONFIG: Board = {
  ...DEBIAN_12_BOARD,
  machine: inQemu('amd64', { modules: MAINLINE_MODULES, hasIpv6: true }),
  iptables: 'nft',
  workingIptables: 'legacy',
  lacks: ['nftables', 'comment', 'mark', 'multiport'],
}

export const NXP_DEFCONFIG: Board = {
  ...DEBIAN_12_BOARD,
  machine: inQemu('amd64', { modules: NXP_MODULES_WITHOUT_NFT_NAT, hasIpv6: true }),
  iptables: 'legacy',
  workingIptables: 'legacy',
  lacks: ['comment', 'multiport'],
}

export const NO_NETFILTER: Board = {
  ...DEBIAN_12_BOARD,
  machine: inQemu('amd64', { modules: DEVICES, hasIpv6: false }),
  iptables: 'nft',
  workingIptables: null,
  lacks: ['ipv6', 'nat', 'filter'],
}

export const DEBIAN_11_BOARD: Board = {
  root: DEBIAN_11,
  machine: inQemu('amd64', { modules: [...NXP_MODULES_WITHOUT_NFT_NAT, 'xt_comment', 'xt_multiport'], hasIpv6: true }),
  package: debPackage,
  kernel: /^5\.10\..* x86_64$/,
  iptables: 'legacy',
  workingIptables: 'legacy',
  lacks: [],
  udpOffloads: ['udp-gso'],
  describesTun: true,
}

export const ARM64_BOARD: Board = {
  root: DEBIAN_13_ARM64,
  machine: inQemu('arm64', { modules: NXP_MODULES, hasIpv6: true }, 256),
  package: arm64DebPackage,
  kernel: /^6\.12\..* aarch64$/,
  iptables: 'nft',
  workingIptables: 'nft',
  lacks: ['comment', 'multiport'],
  // It has too little memory for a queue of UDP super-packets.
  udpOffloads: ['udp-gso', 'udp-gro'],
  describesTun: true,
}

export function oldKernelBoard(minor: 4 | 9 | 19): Board {
  return {
    root: DEBIAN_11,
    machine: imitatedLinux4(minor),
    package: tarballPackage,
    kernel: new RegExp(`^4\\.${minor}\\..* x86_64$`),
    iptables: 'legacy',
    workingIptables: 'legacy',
    lacks: [],
    udpOffloads: minor >= 18 ? ['udp-gso'] : [],
    describesTun: minor >= 17,
  }
}
