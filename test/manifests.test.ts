// The manifests against the API types of the Kubernetes client, and against this version.
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync, utimesSync } from 'node:fs'
import { dirname } from 'node:path'
import * as api from '@kubernetes/client-node/dist/gen/models/all.js'
import { expect, test } from 'vitest'
import { parse } from 'yaml'
import { packageVersion } from '../src/base/version.ts'
import { checkNetworkConfig } from '../src/config/check-network-config.ts'
import { startHeartbeatFile } from '../src/daemon/supervisor/heartbeat-file.ts'
import { main } from '../src/main.ts'
import { temporaryDirectory } from './support/host/temporary-directory.ts'
import { relayDaemonSet, shippedObject, shippedObjects } from './support/kubernetes/objects.ts'
import { ROOT } from './support/rules/source-tree.ts'

/** Returns the paths in `value` that the type does not have, or has with another type. */
function misfits(value: unknown, type: string, path = ''): string[] {
  const item = /^Array<(.+)>$/.exec(type)?.[1]
  if (item !== undefined)
    return Array.isArray(value) ? value.flatMap((one, index) => misfits(one, item, `${path}[${index}]`)) : [path]
  if (type === 'IntOrString') return typeof value === 'string' || Number.isInteger(value) ? [] : [path]
  if (['string', 'number', 'boolean'].includes(type)) return typeof value === type ? [] : [path]
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return [path]
  const ofMap = /^\{ \[key: string\]: (.+); \}$/.exec(type)?.[1]
  const fields: readonly { baseName: string; type: string }[] = ofMap
    ? []
    : Reflect.get(api, type).getAttributeTypeMap()
  return Object.entries(value).flatMap(([key, member]) => {
    const memberType = ofMap ?? fields.find(({ baseName }) => baseName === key)?.type
    return memberType === undefined ? [`${path}.${key}`] : misfits(member, memberType, `${path}.${key}`)
  })
}

test.each(shippedObjects())('the $kind has only fields of its type', (object) => {
  expect(misfits(object, `V1${object.kind}`)).toEqual([])
})

test('a misspelt field and a wrong type are found', () => {
  const spec = { hostNetwork: 'true', containers: [{ comand: [] }], nodeSelector: { a: 1 } }
  expect(misfits(spec, 'V1PodSpec')).toEqual(['.hostNetwork', '.containers[0].comand', '.nodeSelector.a'])
})

test('the daemon accepts the shipped flags and network config without a notice', async () => {
  const [{ args }] = shippedObject('DaemonSet').spec.template.spec.containers
  let output = ''
  await main(['config', 'show', '-o', 'json', ...args], { out: (text) => (output += text), err: expect.unreachable })
  expect(JSON.parse(output).notices).toEqual([])
  expect(checkNetworkConfig(shippedObject('ConfigMap').data['net-conf.json']).findings).toEqual([])
})

test('the pod has only the rights that it needs, on its host and in the API', () => {
  const { initContainers, containers } = shippedObject('DaemonSet').spec.template.spec
  const confinedTo = (...add: string[]) => ({
    allowPrivilegeEscalation: false,
    readOnlyRootFilesystem: true,
    capabilities: { drop: ['ALL'], add },
  })
  for (const { securityContext } of initContainers) expect(securityContext).toEqual(confinedTo('DAC_OVERRIDE'))
  for (const { securityContext } of containers) expect(securityContext).toEqual(confinedTo('NET_ADMIN', 'NET_RAW'))
  expect(shippedObject('ClusterRole').rules).toEqual([
    { apiGroups: [''], resources: ['nodes'], verbs: ['get', 'list', 'watch'] },
    { apiGroups: [''], resources: ['nodes/status'], verbs: ['patch'] },
  ])
})

test('the relay has the rights of the daemon, none in the API, and changes no file of its host', () => {
  const relay = relayDaemonSet()
  expect(misfits(relay, 'V1DaemonSet')).toEqual([])
  const { containers, automountServiceAccountToken } = relay.spec.template.spec
  const [daemon] = shippedObject('DaemonSet').spec.template.spec.containers
  expect(containers[0].securityContext).toEqual(daemon.securityContext)
  expect(automountServiceAccountToken).toBe(false)
  expect(containers[0].volumeMounts).toMatchObject([{ readOnly: true }, { mountPath: '/dev/net/tun' }])
})

test('a new pod can start beside the old one, and only its own daemon makes it ready', () => {
  const { updateStrategy, template } = shippedObject('DaemonSet').spec
  const [{ name, args, ports, startupProbe, readinessProbe }] = template.spec.containers
  expect([updateStrategy.rollingUpdate, ports]).toEqual([{ maxSurge: 1, maxUnavailable: 0 }, undefined])
  const readyFile = args.join(' ').match(/--supervise .*--ready-file=(\S+)/)[1]
  for (const probe of [startupProbe, readinessProbe]) expect(probe.exec.command.join(' ')).toContain(readyFile)
  const mount = template.spec.containers[0].volumeMounts.find(({ mountPath }) => mountPath === dirname(readyFile))
  expect(template.spec.volumes).toContainEqual({ name: mount.name, emptyDir: { medium: 'Memory' } })
  expect(template.metadata.annotations).toEqual({ 'kubectl.kubernetes.io/default-container': name })
})

test('the liveness probe fails for an old heartbeat, and passes with an image that has none', () => {
  const [{ livenessProbe }] = shippedObject('DaemonSet').spec.template.spec.containers
  const readyFile = `${temporaryDirectory()}/ready`
  const [shell, option, script] = livenessProbe.exec.command
  const probe = () => spawnSync(shell, [option, script.replace('/run/flannelette/ready', readyFile)]).status
  const stop = startHeartbeatFile(readyFile, expect.unreachable)
  expect(probe()).toBe(0)
  const past = new Date(Date.now() - 20_000)
  utimesSync(`${readyFile}.heartbeat`, past, past)
  expect(probe()).toBe(1)
  stop()
  expect(probe()).toBe(0)
})

test.each([
  'kubernetes/daemonset.yaml',
  'multicast/daemonset.yaml',
  'uninstall/daemonset.yaml',
  'helm/Chart.yaml',
  'Dockerfile',
])('%s names this version', (file) => {
  const found = readFileSync(`${ROOT}/docs/deploy/${file}`, 'utf8').matchAll(
    /(?:flannelette:|^(?:appV|v)ersion: )(\S+)/gm,
  )
  expect(new Set([...found].map(([, version]) => version))).toEqual(new Set([packageVersion()]))
})

test('the image has an nft that reads the named sets of a current host: that of Debian 13 or newer', () => {
  const dockerfile = readFileSync(`${ROOT}/docs/deploy/Dockerfile`, 'utf8')
  expect(Number(/^ARG BASE_IMAGE=.*debian:(\d+)/m.exec(dockerfile)?.[1])).toBeGreaterThanOrEqual(13)
})

test('the defaults that the templates of the chart read are those of values.yaml', () => {
  const read = (file: string) => parse(readFileSync(`${ROOT}/docs/deploy/helm/${file}`, 'utf8'))
  expect(read('defaults.yaml')).toEqual(read('values.yaml'))
})

test('the templates of the chart read values only after the defaults and the values of flannel are applied', () => {
  const folder = `${ROOT}/docs/deploy/helm/templates`
  const readers = readdirSync(folder).filter((file) => readFileSync(`${folder}/${file}`, 'utf8').includes('.Values'))
  expect(readers).toEqual(['_values.tpl'])
})
