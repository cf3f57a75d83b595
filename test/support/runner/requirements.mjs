// What a test may need of the machine, as tags of Vitest. A test with a tag that the machine cannot satisfy is skipped, with
// its hooks, and the summary prints the reason and the remedy. Each check returns those, or `null` if all is there.
import { spawnSync } from 'node:child_process'
import { chownSync, closeSync, existsSync, mkdtempSync, openSync, readFileSync, rmdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { isInSandbox } from './sandbox.mjs'

const NOBODY = 65534
const SOCKET_BUFFER_BYTES = 4 * 2 ** 20
const AS_ROOT = 'run the tests as root, and start a container with --privileged'

/** The Debian package of each program. */
const PACKAGES = {
  '/usr/lib/cni/host-local': 'containernetworking-plugins',
  dnsmasq: 'dnsmasq-base',
  faketime: 'faketime',
  etcd: 'etcd-server',
  etcdctl: 'etcd-client',
  ethtool: 'ethtool',
  groff: 'groff-base',
  hexdump: 'bsdextrautils',
  ip: 'iproute2',
  iperf3: 'iperf3',
  iptables: 'iptables',
  nft: 'nftables',
  openssl: 'openssl',
  ping: 'iputils-ping',
  python3: 'python3-minimal',
  sysctl: 'procps',
  tcpdump: 'tcpdump',
  tshark: 'tshark',
  'wireguard-go': 'wireguard-go',
  xxd: 'xxd',
}

const CHECKS = {
  // The machine's own root, who can act as another user, write to /etc and exceed the limits of socket buffers.
  root: checkRoot,
  // The test acts as an ordinary user, who creates user namespaces.
  'user-namespaces': () => unmetRequirement(['root']) ?? checkUserNamespaces(),
  // Without these a daemon warns, and loses bursts.
  'socket-buffers': checkSocketBuffers,
  tun: () => checkTun() ?? checkPrograms('sysctl'),
  vxlan: () => checkKernel('vxlan', 'ip link add probe type vxlan id 1 dstport 8472'),
  firewall: () => checkPrograms('nft', 'iptables') ?? checkKernel('nf_tables', 'nft add table inet probe'),
  // A daemon with the userspace dataplane, alone or in a lab.
  daemon: () => unmetRequirement(['tun', 'firewall', 'ping']),
  tcpdump: () => checkPrograms('tcpdump') ?? checkTcpdumpUser(),
  capture: () => unmetRequirement(['root', 'tcpdump']),
  etcd: () => checkPrograms('etcd', 'etcdctl'),
  'debian-etcd': checkDebianEtcd,
  'cni-plugins': () => checkPrograms('/usr/lib/cni/host-local'),
}
// Any other program is a tag by its name.
for (const program of Object.keys(PACKAGES)) CHECKS[program] ??= () => checkPrograms(program)

const reasons = new Map()

/** Returns why a test with these tags cannot run; `null` if it can. */
export function unmetRequirement(tags) {
  for (const tag of tags) {
    if (!reasons.has(tag)) reasons.set(tag, CHECKS[tag]())
    if (reasons.get(tag) !== null) return reasons.get(tag)
  }
  return null
}

/**
 * Returns why tests of a file will be skipped. Vitest knows their tags only when it has loaded the file, so this reads the text.
 * @param {string} path
 * @returns {string[]}
 */
export function unmetRequirementsOfFile(path) {
  const declarations = readFileSync(path, 'utf8').match(/@module-tag .*|\btags: \[.*?\]/g) ?? []
  const words = declarations.flatMap((declaration) => declaration.match(/[\w-]+/g))
  return words.filter((word) => Object.hasOwn(CHECKS, word)).flatMap((tag) => unmetRequirement([tag]) ?? [])
}

/** Returns the option `tags` of Vitest. Options of a later tag win, so one that is met must not say `skip: false`. */
export function requirementTags() {
  return Object.keys(CHECKS).map((name) => (unmetRequirement([name]) === null ? { name } : { name, skip: true }))
}

/** All tests on the real kernel need the sandbox. */
export function checkSandbox() {
  if (isInSandbox()) return null
  return checkPrograms('ip') ?? `this user cannot create namespaces and mount in them; ${AS_ROOT}`
}

function isInstalled(program) {
  if (program.startsWith('/')) return existsSync(program)
  return process.env.PATH.split(':').some((folder) => existsSync(`${folder}/${program}`))
}

/** The reason names all that the machine lacks, so that the summary has one line and one command. */
function checkPrograms(...programs) {
  if (programs.every(isInstalled)) return null
  const missing = Object.keys(PACKAGES).filter((program) => !isInstalled(program))
  const packages = missing.map((program) => PACKAGES[program]).join(' ')
  return `programs are missing; on Debian, as root: bash src/build/debian-packages.sh ${packages}`
}

function checkRoot() {
  const reason = `this user lacks the privileges of root; ${AS_ROOT}`
  if (process.geteuid() !== 0) return reason
  const folder = mkdtempSync(`${tmpdir()}/flannelette-test-`)
  try {
    chownSync(folder, NOBODY, NOBODY)
    return null
  } catch {
    // Root of a user namespace, or root without capabilities.
    return reason
  } finally {
    rmdirSync(folder)
  }
}

/** AppArmor on Ubuntu 24.04 allows the namespace and denies its capabilities, so the probe also uses one of them. */
function checkUserNamespaces() {
  const asNobody = [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups']
  if (spawnSync('setpriv', [...asNobody, 'unshare', '--map-root-user', '--net', 'true']).status === 0) return null
  return 'this system restricts the user namespaces of ordinary users; as such a user, `flannelette lab up` names the setting'
}

/** As root, tcpdump changes its user even to read a file. sandbox.sh spares it that in a user namespace. */
function checkTcpdumpUser() {
  return isInSandbox() || process.geteuid() !== 0 ? null : checkRoot()
}

/** Root may exceed the limit. Older kernels do not show it in a namespace. */
function checkSocketBuffers() {
  const limit = '/proc/sys/net/core/rmem_max'
  const isLarge = existsSync(limit) && Number(readFileSync(limit, 'utf8')) >= SOCKET_BUFFER_BYTES
  return isLarge ? null : checkRoot()
}

function checkTun() {
  try {
    closeSync(openSync('/dev/net/tun', 'r+'))
    return null
  } catch ({ code }) {
    if (code === 'EACCES') return 'this user may not open /dev/net/tun; run the tests as root'
    return `/dev/net/tun cannot be opened (${code}); run modprobe tun, and start a container with --privileged`
  }
}

function checkKernel(module, command) {
  if (spawnSync('unshare', ['--net', ...command.split(' ')]).status === 0) return null
  return checkSandbox() ?? `this kernel has no ${module}; run modprobe ${module}, or use Debian's kernel`
}

function checkDebianEtcd() {
  if (['3.4', '3.5'].every((version) => existsSync(`/var/cache/flannelette-test/etcd-${version}`))) return null
  return 'the etcd of Debian 12 or 13 is missing; as root: bash test/support/setup.sh ci'
}
