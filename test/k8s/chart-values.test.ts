// The values of our chart and of flannel's, rendered by the real helm: each takes effect, or is refused by name.
import { cpSync, writeFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { checkNetworkConfig } from '../../src/config/check-network-config.ts'
import { temporaryDirectory } from '../support/host/temporary-directory.ts'
import type { ApiObject } from '../support/kubernetes/api-model.ts'
import { CHART, needsHelm, nested, type Rendered, refusedValues, renderChart } from '../support/kubernetes/helm.ts'
import { relayDaemonSet } from '../support/kubernetes/objects.ts'

needsHelm()

type Values = Record<string, unknown>

const KEY = `${'B'.repeat(42)}A=`
const WIREGUARD = { 'flannel.backend': 'wireguard' }
const NETPOL = { 'netpol.enabled': true }
const TOLERATION = { key: 'edge', operator: 'Exists' }
const CNI_CONFIG = { name: 'other', cniVersion: '1.0.0', plugins: [{ type: 'flannel' }] }

const NOT_AT_EDGE = { matchExpressions: [{ key: 'edge', operator: 'DoesNotExist' }] }
const AFFINITY = {
  nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: [NOT_AT_EDGE] } },
}

const render = (values: Values) => renderChart(nested(values))
const names = (items: ApiObject[]) => items.map(({ name }) => name)
const backend = ({ network }: Rendered) => network.Backend
const policySet = ({ objects }: Rendered) => objects.find(({ metadata }) => metadata.name === 'flannelette-netpol')
const netpol = (chart: Rendered) => policySet(chart)!.spec.template.spec.containers[0]
const hostPath = (volume: string) => (chart: Rendered) =>
  chart.pod.volumes.find(({ name }: ApiObject) => name === volume).hostPath.path

/** Every value that a template of flannel's chart reads, from v0.21.3 to v0.29.0, is in this list or in the next. */
const EFFECTS: [name: string, value: unknown, read: (chart: Rendered) => unknown, effect: unknown, beside?: Values][] =
  [
    ['podCidr', '10.42.0.0/16', ({ network }) => network.Network, '10.42.0.0/16'],
    ['podCidrv6', 'fd00:42::/48', ({ network }) => network.IPv6Network, 'fd00:42::/48'],
    ['global.imagePullSecrets', [{ name: 'pull' }], ({ pod }) => pod.imagePullSecrets, [{ name: 'pull' }]],
    [
      'flannel.args',
      ['--kube-subnet-mgr', '--iface=eth1'],
      ({ daemon }) => daemon.args,
      [
        '--kube-subnet-mgr',
        '--supervise',
        '--ready-file=/run/flannelette/ready',
        '--iface=eth1',
        '--healthz-port=8081',
      ],
    ],
    ['flannel.backend', 'wireguard', backend, { Type: 'wireguard' }],
    ['flannel.backendPort', 4789, backend, { Type: 'vxlan', Port: 4789 }],
    ['flannel.backendPort', '8286', backend, { Type: 'udp', Port: 8286 }, { 'flannel.backend': 'udp' }],
    ['flannel.backendPort', 51830, backend, { Type: 'wireguard', ListenPort: 51830 }, WIREGUARD],
    ['flannel.backendPortv6', 51831, backend, { Type: 'wireguard', ListenPortV6: 51831 }, WIREGUARD],
    ['flannel.mtu', 1400, backend, { Type: 'vxlan', MTU: 1400 }],
    ['flannel.mtu', 1400, backend, { Type: 'wireguard', MTU: 1400 }, WIREGUARD],
    ['flannel.vni', 16777215, backend, { Type: 'vxlan', VNI: 16777215 }],
    ['flannel.GBP', true, backend, { Type: 'vxlan', GBP: true }],
    ['flannel.directRouting', true, backend, { Type: 'vxlan', DirectRouting: true }],
    ['flannel.macPrefix', '0E-2B', backend, { Type: 'vxlan', MacPrefix: '0E-2B' }],
    ['flannel.psk', KEY, backend, { Type: 'wireguard', PSK: KEY }, WIREGUARD],
    ['flannel.tunnelMode', 'auto', backend, { Type: 'wireguard', Mode: 'auto' }, WIREGUARD],
    ['flannel.tunnelMode', '"ipv4"', backend, { Type: 'wireguard', Mode: 'ipv4' }, WIREGUARD],
    ['flannel.keepaliveInterval', 25, backend, { Type: 'wireguard', PersistentKeepaliveInterval: 25 }, WIREGUARD],
    ['flannel.enableNFTables', true, ({ network }) => network.EnableNFTables, true],
    ['flannel.cniBinDir', '/usr/lib/cni', hostPath('cni-plugin'), '/usr/lib/cni'],
    ['flannel.cniConfDir', '/etc/other/net.d', hostPath('cni'), '/etc/other/net.d'],
    ['flannel.cniConf', JSON.stringify(CNI_CONFIG), ({ cniConfig }) => cniConfig, CNI_CONFIG],
    ['flannel.skipCNIConfigInstallation', true, ({ pod }) => names(pod.initContainers), ['install-cni-plugin']],
    ['flannel.healthz.port', 9099, ({ daemon }) => daemon.args.at(-1), '--healthz-port=9099'],
    ['flannel.healthz.livenessProbe', { periodSeconds: 31 }, ({ daemon }) => daemon.livenessProbe.periodSeconds, 31],
    ['flannel.healthz.readinessProbe', { periodSeconds: 11 }, ({ daemon }) => daemon.readinessProbe.periodSeconds, 11],
    [
      'flannel.resources',
      { requests: { cpu: '1' }, limits: { memory: '0.5Gi' } },
      ({ daemon }) => daemon.resources,
      { requests: { cpu: '1', memory: '180Mi' }, limits: { memory: '0.5Gi' } },
    ],
    ['flannel.affinity', AFFINITY, ({ pod }) => pod.affinity, AFFINITY],
    ['flannel.affinity', AFFINITY, (chart) => policySet(chart)!.spec.template.spec.affinity, AFFINITY, NETPOL],
    ['flannel.affinity', null, ({ pod }) => pod.affinity, undefined],
    ['flannel.tolerations', [TOLERATION], ({ pod }) => pod.tolerations, [TOLERATION]],
    ['flannel.tolerations', [], ({ pod }) => pod.tolerations, []],
    ['flannel.nodeSelector', { zone: 'a' }, ({ pod }) => pod.nodeSelector, { 'kubernetes.io/os': 'linux', zone: 'a' }],
    ['netpol.enabled', true, (chart) => netpol(chart).name, 'kube-network-policies'],
    ['netpol.args', ['--v=4'], (chart) => netpol(chart).command, ['/bin/netpol', '--v=4'], NETPOL],
    ['netpol.image.repository', 'mirror/netpol', (chart) => netpol(chart).image, 'mirror/netpol:v1.0.0', NETPOL],
    ['netpol.image.tag', 'v0.7.0', (chart) => netpol(chart).image.split(':')[1], 'v0.7.0', NETPOL],
  ]

/** They name flannel's own images. */
const REFUSED = ['flannel.image', 'flannel.image_cni', 'flannel.flannel_cni.image'].flatMap((image) => [
  `${image}.repository`,
  `${image}.tag`,
])

describe("a value of flannel's chart", () => {
  test.for(EFFECTS)('%s: %j takes effect', ([name, value, read, effect, beside]) => {
    const chart = render({ ...beside, [name]: value })
    expect(read(chart)).toEqual(effect)
    const { findings } = checkNetworkConfig(JSON.stringify(chart.network))
    expect(findings.filter(({ severity }) => severity === 'error')).toEqual([])
  })

  test("that names one of flannel's images is refused, all in one message", () => {
    const refused = refusedValues(nested(Object.fromEntries(REFUSED.map((name) => [name, 'x']))))
    expect(Object.keys(refused).sort()).toEqual(REFUSED.toSorted())
    expect(refused['flannel.image.tag']).toContain('image.repository and image.tag')
  })

  test.for<[string, unknown, string, Values?]>([
    ['flannel.backend', 'ipsec', 'supports only'],
    ['flannel.backend', 'Wireguard', 'supports only'],
    ['flannel.backend', { Type: 'wireguard' }, 'supports only'],
    ['flannel.backend', 'wireguard', 'contradicts backend.Type', { 'backend.Type': 'host-gw' }],
    ['flannel.psk', KEY, 'no effect with the backend vxlan'],
    ['flannel.mtu', 1400, 'no effect with the backend host-gw', { 'flannel.backend': 'host-gw' }],
    ['flannel.vni', 'one', 'whole number'],
    ['flannel.args', ['--ip-masq'], 'lacks --kube-subnet-mgr'],
    ['flannel.args', '--kube-subnet-mgr', 'must be a list'],
    ['flannel.cniConf', '{"name": ', 'JSON object'],
    ['flannel.healthz', false, 'must have keys: livenessProbe, port, readinessProbe'],
    ['flannel.healthz.enabled', false, 'flannel.healthz has the keys'],
    ['flannel.healthz.livenessProbe.httpGet', { path: '/' }, 'not supported'],
    ['flannel.resources.limits.memory', '50Mi', 'the daemon needs 180Mi'],
    ['flannel.resources.limit', { memory: '1Gi' }, 'has the keys requests, limits'],
    ['flannel.affinity.nodeAfinity', {}, 'has the keys nodeAffinity'],
    ['flannel.backned', 'wireguard', "not a value of flannel's chart"],
    ['flannel', 'wireguard', 'must have keys'],
    ['netpol', true, 'must have keys: args, enabled, image'],
    ['netpol.enable', true, 'netpol has the keys args, enabled, image'],
    ['netpol.enabled', 'false', 'true or false'],
    ['netpol.image.pullPolicy', 'Always', 'netpol.image has the keys repository, tag'],
    ['netpol.args', ['--metrics-bind-address=:0'], 'fixed port', NETPOL],
    ['netPol', { enabled: true }, 'lower case'],
    ['global.imagePullSecret', [{ name: 'pull' }], 'write global.imagePullSecrets'],
  ])('%s: %j is refused by name', ([name, value, why, beside]) => {
    expect(refusedValues(nested({ ...beside, [name]: value }))).toEqual({ [name]: expect.stringContaining(why) })
  })

  test('is refused if a values file has its whole name as one key', () => {
    expect(Object.keys(refusedValues({ 'flannel.backend': 'wireguard' }))).toEqual(['flannel.backend'])
  })

  test('that is 0, false or empty is left out of the backend, as flannel does', () => {
    const flannel = { psk: 0, keepaliveInterval: 0, backendPort: 0, GBP: false, macPrefix: '', nodeSelector: {} }
    expect(renderChart({ flannel, global: { imagePullSecrets: null } }).objects).toEqual(renderChart().objects)
  })

  test.for([0, null])('flannel.healthz.port: %j leaves out the listener and its probe', (port) => {
    const { daemon } = render({ 'flannel.healthz.port': port })
    expect(JSON.stringify(daemon)).not.toContain('healthz')
  })

  test('skipCNIConfigInstallation lets a pod be ready with the CNI config of another program', () => {
    const { daemon } = render({ 'flannel.skipCNIConfigInstallation': true })
    expect(daemon.readinessProbe.exec.command.join()).not.toContain('conflist')
  })

  test("takes effect when --reuse-values has put flannel's values in the place of ours", () => {
    const chart = temporaryDirectory()
    cpSync(CHART, chart, { recursive: true })
    writeFileSync(
      `${chart}/values.yaml`,
      JSON.stringify({ podCidr: '10.244.0.0/16', flannel: { backend: 'wireguard' } }),
    )
    const reused = renderChart({ image: { tag: 'next' } }, chart)
    expect(reused.objects).toEqual(render({ 'backend.Type': 'wireguard', 'image.tag': 'next' }).objects)
  })
})

describe('with network policies', () => {
  test('the role lets the controller read pods, namespaces and policies, and only then', () => {
    const watched = ({ rules }: Rendered) =>
      rules.filter(({ verbs }) => verbs.includes('watch')).flatMap(({ resources }) => resources)
    expect(watched(render(NETPOL))).toEqual(expect.arrayContaining(['pods', 'namespaces', 'networkpolicies']))
    expect(watched(render({}))).toEqual(['nodes'])
  })

  test('an update of flannelette leaves the pods of the controller alone', () => {
    const update = { 'image.tag': 'next', args: ['--workers=2'], 'backend.Type': 'wireguard', maxSurge: 0 }
    const chart = render({ ...NETPOL, ...update })
    expect(policySet(chart)!.spec).toEqual(policySet(render(NETPOL))!.spec)
    expect(names(chart.pod.containers)).toEqual(['kube-flannel'])
    expect(policySet(render({}))).toBeUndefined()
  })

  test('the relay of multicast needs a value that accepts its way around the policies', () => {
    const both = { ...NETPOL, 'multicast.enabled': true }
    const refusal = { 'multicast.enabled': expect.stringContaining('multicast.bypassPolicies=true') }
    expect(refusedValues(nested(both))).toEqual(refusal)
    expect(refusedValues(nested({ ...both, 'multicast.bypassPolicies': true }))).toEqual({})
    expect(refusedValues(nested({ ...both, 'multicast.bypassPolicies': 'false' }))).toEqual({
      'multicast.bypassPolicies': 'must be true or false',
    })
  })

  test('image and flags of the controller are tried before anything changes on the node', () => {
    const chart = render(NETPOL)
    const { image, command } = netpol(chart)
    expect(chart.pod.initContainers[0]).toMatchObject({ image, command: [...command, '--help'] })
  })

  test.for<[string[], object]>([
    [[], { port: 9080 }],
    [['--metrics-bind-address=0.0.0.0:9100'], { port: 9100 }],
    [['-metrics-bind-address', '[::1]:9100'], { host: '::1', port: 9100 }],
  ])('the liveness probe of the controller follows the flags %j', ([args, socket]) => {
    expect(netpol(render({ ...NETPOL, 'netpol.args': args })).livenessProbe.tcpSocket).toEqual(socket)
  })
})

describe('multicast.enabled', () => {
  const MULTICAST = { 'multicast.enabled': true }
  const isRelay = ({ metadata }: ApiObject) => metadata.name === 'flannelette-multicast'

  test('adds the DaemonSet of the relay with the state of the daemon, and changes nothing else', () => {
    const { objects } = render(MULTICAST)
    expect(objects.filter((object) => !isRelay(object))).toEqual(render({}).objects)
    const { spec } = relayDaemonSet()
    const path = '/var/lib/flannelette'
    spec.template.spec.containers[0].volumeMounts.push({ name: 'state', mountPath: path, readOnly: true })
    spec.template.spec.volumes.push({ name: 'state', hostPath: { path, type: 'DirectoryOrCreate' } })
    expect(objects.find(isRelay)!.spec).toEqual(spec)
  })

  test('gives the relay the image and the nodes of the daemon', () => {
    const values = { 'image.tag': 'next', imagePullSecrets: [{ name: 'pull' }], tolerations: [TOLERATION] }
    const { objects, pod, daemon } = render({
      ...MULTICAST,
      ...values,
      'nodeSelector.edge': 'yes',
      affinity: AFFINITY,
      privileged: true,
    })
    const { imagePullSecrets, tolerations, nodeSelector, affinity } = pod
    const containers = [{ image: daemon.image, securityContext: daemon.securityContext }]
    const expected = { imagePullSecrets, tolerations, nodeSelector, affinity, containers }
    expect(objects.find(isRelay)!.spec.template.spec).toMatchObject(expected)
  })

  test.for<[Values, string]>([
    [{ 'multicast.enabled': 'false' }, 'true or false'],
    [{ 'flannel.backend': 'host-gw' }, 'needs a tunnel'],
    [{ podCidr: '', podCidrv6: 'fd00:42::/48' }, 'only IPv4'],
  ])('is refused with %j', ([values, why]) => {
    const refused = refusedValues(nested({ ...MULTICAST, ...values }))
    expect(refused).toEqual({ 'multicast.enabled': expect.stringContaining(why) })
  })
})

describe('a value of our chart', () => {
  test.for([0, '0%'])('maxSurge: %j replaces the pods without room for a second one', (maxSurge) => {
    const { daemonSet } = render({ maxSurge })
    expect(daemonSet.spec.updateStrategy.rollingUpdate).toEqual({ maxSurge, maxUnavailable: 1 })
  })

  test.for([{ maxSurge: 0 }, { updateStrategy: 'OnDelete' }])(
    'namedHealthzPort declares the port with %j',
    (beside) => {
      expect(render({ ...beside, namedHealthzPort: true }).daemon.ports).toEqual([
        { name: 'healthz', containerPort: 8081 },
      ])
    },
  )

  test.for([
    { httpGet: { host: '127.0.0.1', path: '/healthz', port: 8081 } },
    { tcpSocket: { port: 8081 } },
    { grpc: { port: 9000 } },
    { exec: { command: ['flannelette', 'status'] } },
  ])('livenessProbe: %j is the only handler of the probe', (handler) => {
    const { livenessProbe } = render({ livenessProbe: handler }).daemon
    expect(livenessProbe).toEqual({ ...handler, periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 6 })
  })

  test('allows commands only if it names the backend extension', () => {
    expect(render({ 'backend.Type': 'extension' }).daemon.args).toContain('--allow-extension')
    expect(render({ 'flannel.backend': 'extension' }).daemon.args).toContain('--allow-extension')
    expect(render({}).daemon.args).not.toContain('--allow-extension')
  })

  test('gives up encryption only with endEncryption', () => {
    expect(render({ endEncryption: 2 }).network.EndEncryption).toBe(2)
    expect(render({}).network).not.toHaveProperty('EndEncryption')
  })

  test('namedHealthzPort is refused where it would keep the second pod off the node', () => {
    expect(refusedValues({ namedHealthzPort: true })).toEqual({
      namedHealthzPort: expect.stringContaining('maxSurge=0'),
    })
  })

  test('is refused by name if it lacks its keys, or leaves no pod network', () => {
    expect(refusedValues({ backend: 'wireguard' })).toHaveProperty('backend')
    expect(refusedValues({ podCidr: '' })).toHaveProperty('podCidr')
  })

  test.for([
    ['podCidr', '10.42.0.0/16,fd00:42::/56', 'podCidrv6 to the IPv6 range'],
    ['podCidr', '10.42.0.0', 'as in 10.42.0.0/16'],
    ['podCidrv6', 'fd00:42::', 'as in fd00:42::/56'],
    ['backend.Type', 'wireguard-native', 'set backend.Type=wireguard'],
  ] as const)('%s=%s is refused with what to write instead', ([name, value, advice]) => {
    expect(refusedValues(nested({ [name]: value }))).toEqual({ [name]: expect.stringContaining(advice) })
  })

  test('may stand beside the values of a parent chart', () => {
    const global = { imagePullPolicy: 'Always', imagePullSecrets: ['shared', 'own'] }
    const { pod } = renderChart({ global, anchors: { a: 1 }, imagePullSecrets: [{ name: 'own' }] })
    expect(pod.imagePullSecrets).toEqual([{ name: 'own' }, { name: 'shared' }])
  })
})
