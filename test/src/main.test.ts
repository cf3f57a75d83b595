// The command line: help, mistakes, exit codes. Every failure is one line.
import { writeFileSync } from 'node:fs'
import { expect, test, vi } from 'vitest'
import { runCommand } from '../../src/cli/run.ts'
import type { RunOptions } from '../../src/config/options.ts'
import { runMain } from '../support/commands/command-line.ts'
import { temporaryDirectory } from '../support/host/temporary-directory.ts'

/** Returns the options that `run` passes to the daemon, and checks that the daemon's exit code is passed back. */
async function optionsOf(line: string, environment = {}): Promise<RunOptions> {
  const daemon = vi.fn(async (_: RunOptions) => 7)
  const exit = vi.fn()
  await runCommand(daemon, exit, environment).parseAsync(line.match(/\S+/g) ?? [], { from: 'user' })
  expect(exit.mock.calls).toEqual([[7]])
  return daemon.mock.calls[0]![0]
}

const DEFAULTS = {
  store: 'etcd',
  etcd: {
    endpoints: ['http://127.0.0.1:4001', 'http://127.0.0.1:2379'],
    prefix: '/coreos.com/network',
    keyFile: null,
    certFile: null,
    caFile: null,
    username: null,
    password: null,
  },
  ifaces: [],
  ifaceRegexes: [],
  subnetFile: '/run/flannel/subnet.env',
  stateDirectory: '/var/lib/flannelette',
  renewMarginMinutes: 60,
  ipMasq: false,
  ipMasqFullyRandom: true,
  ipMasqExclude: [],
  iptablesResyncSeconds: 5,
  kubernetes: null,
  iptablesForwardRules: true,
  blackholeRoute: false,
  cloudResyncSeconds: 60,
  healthzIp: '0.0.0.0',
  healthzPort: 0,
  metricsPeers: true,
  httpAllowHosts: [],
  peerKeepaliveSeconds: 0,
  probesSilentPeers: true,
  wireguard: { program: 'wireguard-go', keyFile: null, socketDirectory: '/var/run/wireguard' },
  dataplane: 'userspace',
  userspace: {
    driver: 'offload',
    workers: 1,
    warmUp: false,
    realtime: false,
    busyPollUs: 0,
    sourcePorts: 16,
    sharesSourcePort: true,
    adaptiveSourcePorts: true,
    adaptivePolling: true,
    interruptModeration: true,
    udpGso: 'auto',
    tunOffload: true,
    tunnelGso: 'auto',
    outerDf: 'clear',
    sourceCheck: 'strict',
    sourceAllow: [],
    peerTransit: true,
  },
  autoWorkers: false,
  isDataplaneSet: false,
  udpChecksum: true,
  tunnelFlags: [],
  udpFlags: [],
  takeOver: false,
  detach: false,
  supervise: false,
  appliesConfig: false,
  allowsExtension: false,
  allowsTransit: false,
  onExit: 'keep',
  logFormat: 'auto',
  verbose: false,
  notices: [],
}

test('the defaults of run are those of flannel where flannel has them', async () => {
  expect(await optionsOf('')).toEqual(DEFAULTS)
})

test.for([
  ['--source-ports=16', {}],
  ['', { FLANNELETTE_SOURCE_PORTS: '16' }],
  ['--workers=2 --driver=plain', {}],
])('flows use all source ports with %j and %j', async ([line, environment]) => {
  expect((await optionsOf(line, environment)).userspace).toMatchObject({
    sourcePorts: 16,
    sharesSourcePort: false,
    adaptiveSourcePorts: false,
  })
})

test('several workers share no source port, and give a connection that times out another', async () => {
  const { userspace } = await optionsOf('--workers=2')
  expect(userspace).toMatchObject({ sharesSourcePort: false, adaptiveSourcePorts: true })
})

test.for(['--busy-poll=0', '--busy-poll=200', '--worker-priority=realtime'])(
  '%s turns adaptive polling off',
  async (line) => {
    expect((await optionsOf(line)).userspace.adaptivePolling).toBe(false)
  },
)

test('every flag of flannel arrives', async () => {
  const options = await optionsOf(`
    --etcd-endpoints=https://a:1,https://b:2 --etcd-prefix=/p --etcd-keyfile=/k --etcd-certfile=/c
    --etcd-cafile=/ca --etcd-username=u --etcd-password=w --iface=eth1 --iface=eth2
    --iface-regex=^10 --iface-can-reach=192.0.2.9 --public-ip=192.0.2.1 --subnet-file=/e
    --subnet-lease-renew-margin=90 --ip-masq --ip-masq-fully-random-disable --iptables-resync=9
    --iptables-forward-rules=false --ip-blackhole-route --healthz-ip=:: --healthz-port=8081 --v=4
  `)
  const { endpoints, ...etcd } = options.etcd
  expect(endpoints).toEqual(['https://a:1', 'https://b:2'])
  expect(Object.values(etcd)).toEqual(['/p', '/k', '/c', '/ca', 'u', 'w'])
  expect(options).toMatchObject({
    ifaces: ['eth1', 'eth2'],
    ifaceRegexes: [/^10/],
    ifaceCanReach: 0xc0000209,
    publicIp: 0xc0000201,
    subnetFile: '/e',
    renewMarginMinutes: 90,
    ipMasq: true,
    ipMasqFullyRandom: false,
    iptablesResyncSeconds: 9,
    iptablesForwardRules: false,
    blackholeRoute: true,
    healthzIp: '::',
    healthzPort: 8081,
    verbose: true,
  })
})

test('every flag that flannel does not have arrives', async () => {
  const options = await optionsOf(`
    --store=file:/s --host-name=db1 --state-dir=/d --dataplane=kernel --source-check=off --udp-checksum=off
    --source-allow=10.8.1.1/16 --source-allow=fd00:8::1/64 --workers=2 --source-ports=1 --peer-transit
    --driver=plain --udp-gso=on --tun-offload=off --on-exit=remove --log-format=json -v
    --metrics-address=:9401 --metrics-peers=off --api-socket=/run/x.sock --docker-opts-file=/o
    --wireguard-program=/opt/wg --wireguard-key-file=/k --wireguard-socket-dir=/w --cloud-resync=2m
    --apply-config --allow-extension
  `)
  expect(options).toEqual({
    ...DEFAULTS,
    store: 'file:/s',
    hostName: 'db1',
    stateDirectory: '/d',
    dockerOptsFile: '/o',
    cloudResyncSeconds: 120,
    appliesConfig: true,
    allowsExtension: true,
    allowsTransit: true,
    wireguard: { program: '/opt/wg', keyFile: '/k', socketDirectory: '/w' },
    metricsAddress: { host: '127.0.0.1', port: 9401 },
    metricsPeers: false,
    apiSocket: '/run/x.sock',
    dataplane: 'kernel',
    isDataplaneSet: true,
    userspace: {
      ...DEFAULTS.userspace,
      driver: 'plain',
      workers: 2,
      sourcePorts: 1,
      sharesSourcePort: false,
      adaptiveSourcePorts: false,
      adaptivePolling: true,
      interruptModeration: false,
      udpGso: 'on',
      tunOffload: false,
      sourceCheck: 'off',
      peerTransit: true,
      sourceAllow: [
        { address: 0x0a080000, length: 16 },
        { address: 0xfd00_0008n << 96n, length: 64 },
      ],
    },
    udpChecksum: false,
    tunnelFlags: ['--udp-checksum'],
    udpFlags: ['--udp-checksum'],
    onExit: 'remove',
    logFormat: 'json',
    verbose: true,
    notices: expect.any(Array),
  })
})

test('a flag of the other dataplane gets a notice only if it was given', async () => {
  const flags = '--dataplane=kernel --driver=raw --workers=1 --source-check=strict --udp-checksum=off'
  const { notices } = await optionsOf(flags)
  expect(notices).toEqual(['--driver', '--workers'].map((flag) => `${flag} has no effect with --dataplane kernel`))
  const userspace = await optionsOf('--driver=raw', { FLANNELETTE_UDP_CHECKSUM: 'on' })
  expect(userspace.notices).toEqual(['FLANNELETTE_UDP_CHECKSUM has no effect with --dataplane userspace'])
})

test('--peer-transit gets a notice if neither the access rules nor the source check enforce it', async () => {
  const flags = '--peer-transit=false --source-check=off'
  expect((await optionsOf(flags)).notices).toEqual([])
  const { notices } = await optionsOf(`${flags} --iptables-forward-rules=false`)
  expect(notices).toEqual(['--peer-transit has no effect with --source-check off and --iptables-forward-rules=false'])
})

test('a ready file needs a supervisor, which cannot be detached', async () => {
  expect(await optionsOf('--supervise --ready-file=/r')).toMatchObject({ supervise: true, readyFile: '/r' })
  await expect(optionsOf('--ready-file=/r')).rejects.toThrow('--ready-file needs --supervise')
  await expect(optionsOf('--supervise --take-over --detach')).rejects.toThrow('--detach contradicts --supervise')
})

test('the environment is read, a flag wins over it', async () => {
  const environment = { FLANNELD_IFACE: 'eth2', FLANNELETTE_WORKERS: '2' }
  expect(await optionsOf('', environment)).toMatchObject({ ifaces: ['eth2'], userspace: { workers: 2 } })
  expect((await optionsOf('--iface=eth1', environment)).ifaces).toEqual(['eth1'])
})

test('config show takes flags as flannel writes them and says where each value is from', async () => {
  const { code, out } = await runMain(
    'config',
    'show',
    '--origin',
    '-iface=eth1',
    '--etcd-password',
    'hunter2',
    '-ip-masq',
  )
  expect(code).toBeUndefined()
  expect(out).toMatch(/^iface +eth1 +--iface$/m)
  expect(out).toMatch(/^ip-masq +true +--ip-masq$/m)
  expect(out).toMatch(/^etcd-password +\*{8} +--etcd-password$/m)
  expect(out).toMatch(/^iface-regex +- +default$/m)
  expect(out).not.toContain('hunter2')
  const json = (await runMain('config', 'show', '-o', 'json', '-v=3', '-iface=a', '-iface=b')).out
  const { flags } = JSON.parse(json) as { flags: { name: string }[] }
  expect(flags.filter(({ name }) => name === 'v' || name === 'iface')).toEqual([
    { name: 'iface', value: ['a', 'b'], origin: 'flag', source: '--iface' },
    { name: 'v', value: '3', origin: 'flag', source: '--v' },
  ])
})

test('config check prints mistakes as compilers do, and ends with 2', async () => {
  const file = `${temporaryDirectory()}/net-conf.json`
  writeFileSync(file, '{"Network": "10.244.0.0/29",\n "Backnd": {"Type": "vxlan"}}')
  const bad = await runMain('config', 'check', file)
  expect(bad.code).toBe(2)
  expect(bad.out.split('\n')).toEqual([
    `${file}:1:13: error: Network 10.244.0.0/29 is too small for four subnets. Use a /28 or larger.`,
    `${file}:2:2: warning: Backnd is an unknown key: did you mean Backend?`,
    '',
  ])
  writeFileSync(file, '{"Network": "10.244.0.0/16", "Backend": {"Type": "vxlan"}}')
  const good = await runMain('config', 'check', file, '-o', 'json')
  expect([good.code, JSON.parse(good.out)]).toMatchObject([0, { version: 1, file, valid: true, findings: [] }])
  expect((await runMain('config', 'check', file)).out).toMatch(/^capacity +255 nodes, 253 pods each$/m)
  expect((await runMain('config', 'check', `${file}.none`)).err).toMatch(/^flannelette: .*cannot be read: no such file/)
})

test.each([
  ['run --ifcae eth0', /--ifcae.*--iface/],
  ['rnu', /rnu.*run/],
  ['run --ip-masq false', /--ip-masq=false/],
  ['run eth0', /too many arguments/],
  ['run --kube-subnet-mgr --store etcd', /contradicts --store/],
  ['run --store etcd:x --state-dir /nowhere', /etcd:x.*file:/],
  ['run --store file:/x --dataplane xdp', /xdp.*userspace, kernel/],
  ['run --store file:/x --public-ip 10.1', /--public-ip 10\.1 /],
  ['run --store file:/x --source-allow 10.8.0.0', /10\.8\.0\.0 is not a CIDR/],
  ['run --store file:/x --workers 0', /1 to 16/],
  ['run --store file:/x --source-ports 1.5', /1 to 256/],
  ['run --store file:/x --subnet-lease-renew-margin 0', /1 to 1439/],
  ['run --host-name 192.0.2.1', /is not the name of a host.* at most 253 characters/],
  ['ping host9', /"host9" does not belong to any node.*public address/],
  ['ping 192.0.2.2 --timeout 30x', /--timeout.*must be a duration/],
  ['ping 192.0.2.2 --timeout 25h', /at most 24h/],
  ['ping 192.0.2.2 -c x', /--count.*must be a whole number/],
  ['doctor --peer', /unknown option '--peer'.*--peers/],
  [
    'lab ping all pod1.1',
    /^flannelette: "all" pings every pair of pods: pod1\.1 is one argument too many\. Leave out pod1\.1/,
  ],
  ['lab fault loss 0.00001', /too small .* 0\.001 % or more\.\n$/],
  ['lab fault loss 0.0009%', /too small .* 0\.001 % or more\.\n$/],
])('wrong usage is one line and exit code 2: %s', async (line, message) => {
  const { code, out, err } = await runMain(...line.split(' '))
  expect([code, out]).toEqual([2, ''])
  expect(err).toMatch(message)
  expect(err).toMatch(/^[^\n]+\n$/)
})

test.each([
  ['an unknown command', ['rnu'], 'flannelette --help'],
  ['an unknown flag', ['run', '--ifcae', 'eth0'], 'flannelette run --help'],
  ['a missing word', ['lab', 'fault', 'loss'], 'flannelette lab fault loss --help'],
  ['no number', ['lab', 'ping', 'all', '-c', 'x'], 'flannelette lab ping --help'],
])('a line about %s begins with our name and ends with how to get help', async (_, argv, help) => {
  const { err } = await runMain(...argv)
  expect(err).toMatch(/^flannelette: [a-z]/)
  expect(err.endsWith(`\`${help}\`.\n`)).toBe(true)
})

test.each([['down'], ['status'], ['ping', 'all']])('lab %s refuses a name that could be a path', async (...words) => {
  for (const name of ['..', '../store', 'a.b', '']) {
    const { code, err } = await runMain('lab', ...words, '--name', name)
    expect(code).toBe(2)
    expect(err).toMatch(/^flannelette: the lab name ".*" is not valid\. Use up to 16/)
  }
})

test('a store that does not exist is one line with the remedy, exit code 1', async () => {
  const directory = temporaryDirectory()
  const { code, err } = await runMain('run', '--store', `file:${directory}/none`, '--state-dir', `${directory}/state`)
  expect(code).toBe(1)
  expect(err).toMatch(new RegExp(`^flannelette: .*${directory}/none.*--store\\.\\n$`))
})

test('without arguments the help is short and goes to stderr', async () => {
  const { code, out, err } = await runMain()
  expect([code, out]).toEqual([2, ''])
  expect(err).toMatch(/^Usage: flannelette/)
})

test('the version is that of the package', async () => {
  expect((await runMain('--version')).out).toMatch(/^\d+\.\d+\.\d+(-dev)?\n$/)
})
