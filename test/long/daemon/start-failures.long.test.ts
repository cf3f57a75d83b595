// A daemon that cannot start prints one line with the cause and the remedy, and leaves the host unchanged.
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { commandsOfSteps } from '../../support/commands/remedy-steps.ts'
import { NamespaceSocket } from '../../support/host/namespace-socket.ts'
import { ip } from '../../support/host/own-namespace.ts'
import {
  CONFIG,
  daemonArguments,
  type Host,
  leasesIn,
  networkStateOf,
  RunningDaemon,
  readyDaemon,
  secondDaemonOn,
  startDaemon,
  twoHosts,
  writeConfig,
} from '../../support/lab/daemon-under-test.ts'

interface Failure {
  /** Makes the start impossible. */
  readonly prepare?: (host: Host) => void
  readonly flags?: readonly string[]
  /** A command that runs the daemon. */
  readonly wrapper?: readonly string[]
  readonly exitCode: 1 | 2 | 5
  readonly says: RegExp
  readonly remedy: RegExp
}

const NETWORK = '10.244.0.0/16'
const KERNEL = ['--dataplane', 'kernel']
const WITHOUT_NET_ADMIN = ['setpriv', '--bounding-set=-net_admin', '--inh-caps=-net_admin']
const WITHOUT_DAC_OVERRIDE = ['setpriv', '--bounding-set=-dac_override', '--inh-caps=-dac_override']
/** A device node that only a process with CAP_DAC_OVERRIDE may open. */
const CLOSED_TUN = 'mount -t tmpfs tmpfs /dev/net && mknod -m 000 /dev/net/tun c 10 200 && exec "$@"'
const NO_TUN = 'mount -t tmpfs tmpfs /dev/net && exec "$@"'
const inMountNamespace = (script: string) => ['unshare', '--mount', 'sh', '-c', script, 'sh']

const runsIp = (args: string) => (host: Host) => void ip('-n', host.namespace, ...args.split(' '))

/** Returns the commands in the remedy of the daemon's fatal log record. */
function commandsOfFailure({ output }: RunningDaemon): string[] {
  const record = output.split('\n').find((line) => line.startsWith('{"level":"fatal"'))
  return commandsOfSteps(record && JSON.parse(record))
}

const badFlags = (flags: readonly string[], says: RegExp, remedy: RegExp): Failure => ({
  flags,
  exitCode: 2,
  says,
  remedy,
})
const badConfig = (config: unknown, says: RegExp, flags: readonly string[] = []): Failure => ({
  prepare: (host) => writeConfig(host.store, config),
  flags,
  exitCode: 2,
  says,
  remedy: /./,
})
const badBackend = (backend: unknown, says: RegExp, flags: readonly string[] = []) =>
  badConfig({ Network: NETWORK, Backend: backend }, says, flags)
/** A device with the name of the overlay device, made by `ip`. */
const otherDevice = (args: string, says: RegExp): Failure => ({
  prepare: runsIp(args),
  exitCode: 1,
  says,
  remedy: /`ip link delete dev flannel\.1`/,
})
const portInUse = (prepare: (host: Host) => void): Failure => ({
  prepare,
  exitCode: 1,
  says: /UDP port 8472 is in use by (.* \(pid \d+\)|the kernel vxlan device other)/,
  remedy: /network set Backend\.Type=vxlan Backend\.Port=8474/,
})
const notPermitted = (says: RegExp): Failure => ({
  wrapper: WITHOUT_NET_ADMIN,
  exitCode: 5,
  says,
  remedy: /as root, or give the process CAP_NET_ADMIN/,
})
const badStore = (prepare: (host: Host) => void, says: RegExp): Failure => ({
  prepare,
  exitCode: 1,
  says,
  remedy: /--store/,
})

const FAILURES: Readonly<Record<string, Failure>> = {
  'an unknown flag': badFlags(['--frobnicate'], /--frobnicate/, /./),
  'an unknown value of a flag': badFlags(['--on-exit', 'explode'], /--on-exit/, /keep, remove/),
  'several workers for a driver that has one': badFlags(
    ['--driver', 'dgram', '--workers', '2'],
    /--driver dgram supports one worker, not 2/,
    /Remove --workers/,
  ),
  'an unknown kind of store': badFlags(['--store', 'floppy:a'], /floppy:a/, /file:DIRECTORY/),
  'a state directory in a place where none can be made': badFlags(
    ['--state-dir', '/proc/flannelette'],
    /state directory/,
    /--state-dir/,
  ),

  'a network config that is not JSON': {
    ...badConfig({}, /config/i),
    prepare: ({ store }) => writeFileSync(join(store, 'config'), '{"Network": '),
  },
  'an invalid network': badConfig({ Network: '10.244.0.0/40' }, /Network/),
  'a network too small for its subnets': badConfig({ Network: '10.244.0.0/24', SubnetLen: 24 }, /SubnetLen/),
  'a network of loopback addresses': badConfig({ Network: '127.0.0.0/8' }, /127\.0\.0\.0\/8/),
  'an unknown backend': badBackend({ Type: 'carrier-pigeon' }, /carrier-pigeon/),
  'an MTU that is too small': badBackend({ Type: 'vxlan', MTU: 100 }, /MTU/),
  'a backend that the kernel has no tunnel for': badBackend({ Type: 'udp' }, /no tunnel for the udp backend/, KERNEL),

  'a port in use by a program': portInUse(({ namespace, address }) => {
    const owner = NamespaceSocket.udp(namespace, { from: [address, 8472] })
    onTestFinished(() => owner.close())
  }),
  'a port in use by a vxlan device of the kernel': portInUse(
    runsIp('link add other up type vxlan id 7 dstport 8472 local 192.0.2.1'),
  ),

  'the device that flanneld has left': {
    prepare: runsIp('link add flannel.1 up type vxlan id 1 dstport 8472 local 192.0.2.1'),
    exitCode: 1,
    says: /flannel\.1/,
    remedy: /ip link delete (dev )?flannel\.1/,
  },

  'a vxlan device under its name': otherDevice(
    'link add flannel.1 type vxlan id 1 dstport 4790 local 192.0.2.1',
    /vxlan device/,
  ),
  'a TAP under its name': otherDevice('tuntap add mode tap name flannel.1', /tap device/),
  'a TUN of another program under its name': otherDevice('tuntap add mode tun name flannel.1', /tun device/),
  'a bridge under its name, with the kernel dataplane': {
    prepare: runsIp('link add flannel.1 type bridge'),
    flags: KERNEL,
    exitCode: 1,
    says: /flannel\.1 is a bridge device that is not ours \(kind bridge, wanted vxlan\)/,
    remedy: /`ip link delete dev flannel\.1`/,
  },

  'no /dev/net/tun': {
    wrapper: inMountNamespace(NO_TUN),
    exitCode: 1,
    says: /\/dev\/net\/tun/,
    remedy: /modprobe tun/,
  },
  'no permission to open /dev/net/tun': {
    wrapper: [...WITHOUT_DAC_OVERRIDE, ...inMountNamespace(CLOSED_TUN)],
    exitCode: 5,
    says: /\/dev\/net\/tun may not be opened/,
    remedy: /--device \/dev\/net\/tun/,
  },
  'no permission to make devices': notPermitted(/CAP_NET_ADMIN/),
  'no permission to make devices, although the device exists': {
    ...notPermitted(/CAP_NET_ADMIN is missing/),
    prepare: runsIp('tuntap add mode tun vnet_hdr name flannel.1'),
  },
  'no permission to make devices, with the kernel dataplane': {
    ...notPermitted(/flannel\.1 cannot be created: CAP_NET_ADMIN is missing/),
    flags: KERNEL,
  },

  'an interface that does not exist': {
    flags: ['--iface', 'eth7'],
    exitCode: 1,
    says: /eth7/,
    remedy: /eth0 \(192\.0\.2\.1\)/,
  },
  'a conflicting route for the whole pod network': {
    prepare: runsIp(`route add ${NETWORK} via 192.0.2.2`),
    exitCode: 1,
    says: /10\.244\.0\.0\/16 already has a route of another program: via 192\.0\.2\.2 dev eth0/,
    remedy: /Set Network in the network config/,
  },
  'a pod network that covers the underlay': {
    prepare: (host) => writeConfig(host.store, { Network: '192.0.2.0/24', Backend: { Type: 'vxlan' } }),
    exitCode: 1,
    says: /192\.0\.2\.0\/24 covers this host's own address 192\.0\.2\.1/,
    remedy: /Set Network in the network config to a range/,
  },
  'a public address inside the pod network': {
    flags: ['--public-ip', '10.244.7.7'],
    exitCode: 1,
    says: /--public-ip 10\.244\.7\.7 lies inside the pod network 10\.244\.0\.0\/16/,
    remedy: /remove --public-ip/i,
  },

  'a store that does not exist': badStore(
    ({ store }) => rmSync(store, { recursive: true }),
    /store file:.* does not exist/,
  ),
  'a store that is not a directory': badStore(({ store }) => {
    rmSync(store, { recursive: true })
    writeFileSync(store, '')
  }, /store file:.* not a directory/),
  'a state directory that cannot be created': {
    prepare: ({ stateDirectory }) => {
      mkdirSync(dirname(stateDirectory), { recursive: true })
      writeFileSync(stateDirectory, '')
    },
    exitCode: 2,
    says: /state directory/,
    remedy: /--state-dir/,
  },
  'a subnet.env that cannot be written': {
    prepare: (host) => mkdirSync(host.subnetFile),
    exitCode: 2,
    says: /subnet0\.env/,
    remedy: /--subnet-file/,
  },
}

test.each(Object.entries(FAILURES))('%s: one line with the remedy, and the host is unchanged', async (_, failure) => {
  const { prepare, flags = [], wrapper = [], says, remedy } = failure
  const [host] = twoHosts()
  prepare?.(host)
  const before = networkStateOf(host)
  const daemon = new RunningDaemon(host, [...wrapper, ...daemonArguments(host, flags)])
  expect(await daemon.exited()).toBe(failure.exitCode)
  expect(daemon.messages).toHaveLength(1)
  expect(daemon.messages[0]).toMatch(says)
  expect(daemon.messages[0]).toMatch(remedy)
  expect(daemon.warnings).toEqual([])
  expect(networkStateOf(host)).toEqual(before)
  expect(leasesIn(host.store)).toEqual([])
  const deletion = commandsOfFailure(daemon).find((command) => command.startsWith('ip link delete '))
  if (deletion === undefined) return
  runsIp(deletion.replace('ip ', ''))(host)
  await readyDaemon(host, 0, [...flags])
})

test('the printed command creates /dev/net/tun where its directory is missing too', async () => {
  // The new /dev hides /dev/shm.
  const [first] = twoHosts()
  const host = { ...first, stateDirectory: `${dirname(first.store)}/state` }
  const startAfter = (command: string) => {
    const script = `mount -t tmpfs tmpfs /dev && mknod /dev/null c 1 3 && ${command} && exec "$@"`
    return new RunningDaemon(host, [...inMountNamespace(script), ...daemonArguments(host, [])])
  }
  const failed = startAfter('true')
  expect(await failed.exited()).toBe(1)
  await startAfter(commandsOfFailure(failed).find((command) => command.includes('mknod'))!).ready(0)
})

test('a start against a missing store makes no state directory', async () => {
  const [host] = twoHosts()
  rmSync(host.store, { recursive: true })
  expect(await startDaemon(host).exited()).toBe(1)
  expect(existsSync(host.stateDirectory)).toBe(false)
})

/** Starts a second daemon with that dataplane beside a running one: it fails with the message, and changes nothing. */
async function expectSecondRefused(dataplane: string, message: RegExp, config: unknown = CONFIG): Promise<void> {
  const [host] = twoHosts()
  // A resync would warn of the config that is written for the second daemon.
  const running = await readyDaemon(host, 0, ['--iptables-resync=3600'])
  const leases = leaseTexts(host)
  writeConfig(host.store, config)
  const second = startDaemon(secondDaemonOn(host), ['--dataplane', dataplane])
  expect(await second.exited()).toBe(1)
  expect(second.messages).toEqual([expect.stringMatching(message)])
  expect(leaseTexts(host)).toEqual(leases)
  expect(running.warnings).toEqual([])
  await running.ready(0)
}

describe.each(['userspace', 'kernel'])(
  'a second start with the %s dataplane beside a running node is refused',
  (kind) => {
    test('with the same config', () => expectSecondRefused(kind, /8472|flannel\.1/))

    test('in the same network with another VNI and port, by the pid of the first', () =>
      expectSecondRefused(
        kind,
        /10\.244\.0\.0\/16 is used by another daemon on this host \(pid \d+, .*only one daemon/,
        { ...CONFIG, Backend: { Type: 'vxlan', VNI: 2, Port: 9472 } },
      ))
  },
)

const leaseTexts = ({ store }: Host) => leasesIn(store).map((key) => readFileSync(join(store, 'subnets', key), 'utf8'))

test('starts that fail repeatedly take no lease', async () => {
  const [host] = twoHosts()
  const owner = NamespaceSocket.udp(host.namespace, { from: [host.address, 8472] })
  onTestFinished(() => owner.close())
  for (let start = 0; start < 3; start++) expect(await startDaemon(host).exited()).toBe(1)
  expect(leasesIn(host.store)).toEqual([])
})

test('a start without a config continues when there is one', async () => {
  const [host] = twoHosts()
  rmSync(join(host.store, 'config'))
  const daemon = startDaemon(host)
  await expect.poll(() => daemon.warnings.join(), { timeout: 20_000 }).toContain('config-missing')
  expect(networkStateOf(host)).toMatchObject({ links: expect.not.arrayContaining(['flannel.1']), subnetFile: null })
  writeConfig(host.store, CONFIG)
  await daemon.ready(0)
})
