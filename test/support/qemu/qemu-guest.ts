// A guest in QEMU with Debian's cloud kernel, which has the modules that user-mode Linux lacks, such as wireguard. Its only
// file system is an initramfs with this build and some programs of the machine, at their own paths. It needs no KVM.
import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { inNamespace, isInstalled } from '../../../src/host/command.ts'
import type { Place } from '../etcd/etcd-network.ts'
import { GuestConsole, SERVE_CONSOLE } from '../host/guest-console.ts'
import { ip } from '../host/own-namespace.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { ROOT } from '../rules/source-tree.ts'

/** cloud-kernel.sh unpacks it. */
const KERNEL_ROOT = '/var/cache/flannelette-test/cloud-kernel'
const QEMU = 'qemu-system-x86_64'
/** Newer processors have instructions that are slow to emulate. */
const PROCESSOR = 'Nehalem,+rdrand'
/** No hardening and no self-tests. With fixed addresses QEMU can reuse what it has translated for an earlier process. */
export const LESS_WORK = 'mitigations=off nokaslr norandmaps init_on_alloc=0 cryptomgr.notests'

/** Returns why this machine cannot boot the guest; `null` if it can. */
export function whyNoGuest(): string | null {
  if (process.arch !== 'x64') return 'the guest runs the programs of this machine, and has a kernel for x86-64'
  const missing = [QEMU, 'cpio', 'busybox', 'modprobe'].find((program) => !isInstalled(program))
  if (missing !== undefined) return `${missing} is not installed: run bash test/support/setup.sh all`
  return existsSync(KERNEL_ROOT) ? null : `there is no kernel in ${KERNEL_ROOT}: run bash test/support/setup.sh all`
}

export interface GuestOptions {
  /** The guest takes over its link and its address. */
  readonly place: Place
  readonly modules: readonly string[]
  /** Programs in PATH that the guest gets besides BusyBox, `ip` and this build. */
  readonly programs: readonly string[]
}

/** Call inside a test, at whose end the guest is killed. Its shell is that of BusyBox. */
export function bootQemuGuest(options: GuestOptions): Promise<GuestConsole> {
  const [version] = readdirSync(`${KERNEL_ROOT}/lib/modules`) as [string]
  const { namespace } = options.place
  bridgeToTap(namespace)
  const machine = `-accel tcg -cpu ${PROCESSOR} -m 1024 -nodefaults -display none -no-reboot -serial stdio`.split(' ')
  const network = '-netdev tap,id=n,ifname=tap0,script=no,downscript=no -device virtio-net-pci,netdev=n,romfile='
  const kernel = ['-kernel', `${KERNEL_ROOT}/boot/vmlinuz-${version}`, '-initrd', makeInitramfs(version, options)]
  const settings = ['-append', `console=ttyS0 loglevel=1 panic=-1 ${LESS_WORK}`]
  return GuestConsole.boot(inNamespace(namespace, [QEMU, ...machine, ...network.split(' '), ...kernel, ...settings]))
}

/** Gives the link of a namespace to the guest that opens its `tap0`. */
export function bridgeToTap(namespace: string): void {
  const commands = [
    'address flush dev eth0',
    'link add br0 up type bridge',
    'tuntap add mode tap name tap0',
    'link set tap0 master br0 up',
    'link set eth0 master br0',
  ]
  for (const command of commands) ip('-n', namespace, ...command.split(' '))
}

/** Returns the path of the archive. */
function makeInitramfs(version: string, { place, modules, programs }: GuestOptions): string {
  const directory = temporaryDirectory()
  const moduleFiles = modulePaths(KERNEL_ROOT, version, ['virtio_pci', 'virtio_net', ...modules])
  const [busybox, ...others] = ['busybox', 'ip', ...programs].map(pathOf) as [string, ...string[]]
  const executables = [busybox, ...others, process.execPath]
  const init = `#!${busybox} sh
    export PATH=${[...new Set(executables.map(dirname))].join(':')}:/applets
    ${busybox} mkdir -p /applets /proc /sys /dev /run /tmp /var/lib
    ${busybox} --install -s /applets
    ln -s /run /var/run
    mount -t proc proc /proc; mount -t sysfs sysfs /sys; mount -t devtmpfs devtmpfs /dev
    stty -echo
    for module in ${moduleFiles.join(' ')}; do insmod $module; done
    ip link set lo up && ip address add ${place.address}/24 dev eth0 && ip link set eth0 up && sysctl -qw net.ipv4.ip_forward=1
    ${SERVE_CONSOLE}`
  writeFileSync(join(directory, 'init'), init, { mode: 0o755 })
  const files = [...moduleFiles, ...executables, ...executables.flatMap(librariesOf), ...filesOfBuild()]
  const names = ['init', ...new Set(files.flatMap(withParents))]
  const archive = join(directory, 'initramfs')
  execFileSync('cpio', ['--create', '--format=newc', '--dereference', '--quiet', '-O', archive], {
    cwd: directory,
    input: names.join('\n'),
  })
  return archive
}

/** Returns the files of modules below `root`, and of those that they need, in the order in which they are loaded. */
export function modulePaths(root: string, version: string, modules: readonly string[]): string[] {
  const words = ['--dirname', root, '--set-version', version, '--all', '--show-depends', ...modules]
  const listing = execFileSync('modprobe', words, { encoding: 'utf8' })
  return [...new Set(listing.match(/(?<=^insmod )\S+/gm))]
}

function pathOf(program: string): string {
  return execFileSync('sh', ['-c', 'command -v "$0"', program], { encoding: 'utf8' }).trim()
}

/** ldd fails for a static program. */
function librariesOf(path: string): string[] {
  return execFileSync('sh', ['-c', 'ldd "$0" 2>&1 || true', path], { encoding: 'utf8' }).match(/\/\S+(?= \()/g) ?? []
}

/** What an installation has: the build, and the packages that it loads. */
function filesOfBuild(): string[] {
  const lock = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8'))
  const packages = Object.entries<{ dev?: true }>(lock.packages).flatMap(([path, { dev }]) =>
    dev || !path ? [] : path,
  )
  const folders = ['dist/src', 'dist/dataplane', ...packages].map((path) => join(ROOT, path)).filter(existsSync)
  const files = folders.flatMap((folder) =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((name) => join(folder, name)),
  )
  return [
    join(ROOT, 'package.json'),
    ...files.filter((path) => !/\.(ts|map|md)$/.test(path) && statSync(path).isFile()),
  ]
}

/** The kernel creates no directory that the archive does not list. */
function withParents(path: string): string[] {
  return path === '/' ? [] : [...withParents(dirname(path)), path]
}
