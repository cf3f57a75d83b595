// The real kube-proxy in a host of a lab, and the Services for which it writes rules. No kubelet and no controller runs, so
// the tests write the EndpointSlices.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect, type Server } from 'node:net'
import { expect, onTestFinished } from 'vitest'
import type { IpFamily } from '../../../src/base/ip-family.ts'
import { inNamespace } from '../../../src/host/command.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { ADMIN_TOKEN } from './api-model.ts'
import type { ApiServer } from './api-server.ts'
import { TOOLS } from './real-server.ts'

/** Passes a listener in its network namespace to its parent. */
const LISTEN = `const server = net.createServer().listen(6443, '127.0.0.1', () => process.send('', server, () => process.exit()))`

export interface TestService {
  /** The last part of both cluster addresses, and of the node port. */
  readonly number: number
  /** Names of pods, or of hosts for pods with the host's network. `gone:POD` is an unused address in the subnet of that pod. */
  readonly endpoints: readonly string[]
  readonly spec?: object
  /** Adds the port 53 of UDP. */
  readonly hasDns?: boolean
}

export const clusterIps = (number: number) => ({ ipv4: `10.96.0.${number}`, ipv6: `fd00:10:96::${number}` })

const GONE = 'gone:'

function endpointAddress(lab: Lab, member: string, family: IpFamily): string {
  const { address } = lab.endpoint(member.replace(GONE, ''), family)
  return member.startsWith(GONE) ? `${address}9` : address
}

export async function deleteService(server: ApiServer, name: string): Promise<void> {
  const slices = '/apis/discovery.k8s.io/v1/namespaces/default/endpointslices'
  await server.call('DELETE', `namespaces/default/services/${name}`)
  await server.call('DELETE', `${slices}?labelSelector=kubernetes.io/service-name=${name}`)
}

/** Gives the IPv4 slice of a Service other pods, and keeps its ports. */
export async function moveService(server: ApiServer, lab: Lab, name: string, pods: readonly string[]): Promise<void> {
  const path = `/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/${name}-ipv4`
  const endpoints = pods.map((pod) => ({ addresses: [endpointAddress(lab, pod, 'ipv4')] }))
  const slice = await server.call('PUT', path, { ...(await server.call('GET', path)), endpoints })
  expect(slice).toMatchObject({ kind: 'EndpointSlice' })
}

/** Creates a Service of both families with the port 80, whose endpoints have the port 8080. */
export async function createService(server: ApiServer, lab: Lab, name: string, service: TestService): Promise<void> {
  const { number, endpoints, hasDns } = service
  const dns = hasDns ? [{ name: 'dns', protocol: 'UDP', port: 53 }] : []
  const portName = hasDns ? 'web' : ''
  const spec = {
    type: 'NodePort',
    ipFamilyPolicy: 'RequireDualStack',
    clusterIP: clusterIps(number).ipv4,
    clusterIPs: Object.values(clusterIps(number)),
    ports: [{ name: portName, port: 80, targetPort: 8080, nodePort: 30_000 + number }, ...dns],
    ...service.spec,
  }
  const created = await server.call('POST', 'namespaces/default/services', { metadata: { name }, spec })
  expect(created).toMatchObject({ kind: 'Service' })
  for (const family of ['ipv4', 'ipv6'] as const) {
    const slice = await server.call('POST', '/apis/discovery.k8s.io/v1/namespaces/default/endpointslices', {
      metadata: { name: `${name}-${family}`, labels: { 'kubernetes.io/service-name': name } },
      addressType: family === 'ipv4' ? 'IPv4' : 'IPv6',
      ports: [{ name: portName, port: 8080 }, ...dns],
      endpoints: endpoints.map((member) => ({
        addresses: [endpointAddress(lab, member, family)],
        nodeName: lab.pods.find((pod) => pod.name === member.replace(GONE, ''))?.host ?? member,
      })),
    })
    expect(slice).toMatchObject({ kind: 'EndpointSlice' })
  }
}

/** Runs kube-proxy until the end of the test. Returns a function that reads its log. */
export async function startKubeProxy(server: ApiServer, lab: Lab, host: string, mode: string): Promise<() => string> {
  const namespace = lab.namespace(host)
  const addresses = (['ipv4', 'ipv6'] as const).map((family) => ({
    type: 'InternalIP',
    address: lab.endpoint(host, family).address,
  }))
  await server.create({ metadata: { name: host }, status: { addresses } })
  await relayInto(namespace, server.files.port)
  const config = {
    apiVersion: 'kubeproxy.config.k8s.io/v1alpha1',
    kind: 'KubeProxyConfiguration',
    clientConnection: { kubeconfig: server.kubeconfig('https://127.0.0.1:6443', ADMIN_TOKEN) },
    hostnameOverride: host,
    mode,
    clusterCIDR: '10.244.0.0/16,fd00:10:244::/48',
    // The score and the size of the conntrack table belong to the machine.
    oomScoreAdj: 0,
    conntrack: { maxPerCore: 0, min: 0 },
  }
  const path = `${server.files.directory}/kube-proxy-${host}.json`
  writeFileSync(path, JSON.stringify(config))
  const [program, ...words] = inNamespace(namespace, [`${TOOLS}/kube-proxy`, '--config', path])
  const child = spawn(program!, words, { stdio: ['ignore', 'ignore', 'pipe'] })
  const ended = once(child, 'close')
  let log = ''
  child.stderr.on('data', (text) => {
    log += text
  })
  onTestFinished(async () => {
    child.kill('SIGKILL')
    await ended
  })
  return () => log
}

/** The API server listens on the loopback of the test, which the host cannot reach. */
async function relayInto(namespace: string, port: number): Promise<void> {
  const [program, ...words] = inNamespace(namespace, [process.execPath, '-e', LISTEN])
  const child = spawn(program!, words, { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] })
  const [, listener] = (await once(child, 'message')) as [string, Server]
  listener.on('connection', (client) => {
    const upstream = connect(port, '127.0.0.1').on('error', () => client.destroy())
    client.on('error', () => {}).on('close', () => upstream.destroy())
    client.pipe(upstream).pipe(client)
  })
  onTestFinished(() => void listener.close())
}
