// Runs the pod of a DaemonSet on a host of a test, as kubelet and container runtime would: its commands, variables, volumes
// and capabilities, as process 1, on a read-only root with a read-only /proc/sys. This build stands in for the image.
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { attempt, run } from '../../../src/host/command.ts'
import { CLIENT_PORT } from '../etcd/etcd-server.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { flannelette, RunningDaemon } from '../lab/daemon-under-test.ts'
import { ROOT } from '../rules/source-tree.ts'
import type { ApiObject } from './api-model.ts'
import { API_ADDRESS, type ApiServer } from './api-server.ts'
import type { ClusterHost } from './cluster-network.ts'

const ACCOUNT = '/run/secrets/kubernetes.io/serviceaccount'
const SYSTEM = [
  '/usr',
  '/bin',
  '/sbin',
  '/lib',
  '/lib64',
  '/etc/alternatives',
  '/etc/protocols',
  '/etc/iproute2',
  '/sys',
]

function put(path: string, content: string, mode = 0o644): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, content, { mode })
}

/** Resolves with the path of each volume by its name. */
async function makeVolumes(server: ApiServer, daemonSet: ApiObject, root: string): Promise<Map<string, string>> {
  const { namespace } = daemonSet.metadata
  const sources = new Map<string, string>()
  for (const { name, hostPath, configMap } of daemonSet.spec.template.spec.volumes) {
    const path = hostPath?.path ?? `/volumes/${name}`
    sources.set(name, hostPath?.type === 'CharDevice' ? path : root + path)
    if (hostPath?.type === 'FileOrCreate') put(root + path, '')
    else mkdirSync(root + path, { recursive: true })
    const { data = {} } = configMap
      ? await server.call('GET', `namespaces/${namespace}/configmaps/${configMap.name}`)
      : {}
    for (const [file, content] of Object.entries<string>(data)) put(`${root}${path}/${file}`, content)
  }
  return sources
}

/** Creates a pod on a Node, and resolves with the token that its kubelet would request. */
export async function podToken(
  server: ApiServer,
  namespace: string,
  account: string,
  nodeName: string,
): Promise<string> {
  const { metadata } = await server.call('POST', `namespaces/${namespace}/pods`, {
    metadata: { generateName: `pod-of-${nodeName}-` },
    spec: { nodeName, serviceAccountName: account, containers: [{ name: 'daemon', image: 'flannelette' }] },
  })
  const { status } = await server.call('POST', `namespaces/${namespace}/serviceaccounts/${account}/token`, {
    spec: { boundObjectRef: { apiVersion: 'v1', kind: 'Pod', name: metadata.name } },
  })
  return status.token
}

/** Resolves once the init containers have succeeded. `root` stands for `/` of the host. */
export async function startPod(server: ApiServer, daemonSet: ApiObject, host: ClusterHost) {
  const { namespace } = daemonSet.metadata
  const { spec } = daemonSet.spec.template
  const root = temporaryDirectory()
  put(`${root}/account/token`, await podToken(server, namespace, spec.serviceAccountName, host.name))
  copyFileSync(server.files.tls.ca, `${root}/account/ca.crt`)
  put(`${root}/image/flannelette`, `#!/bin/sh\nexec ${flannelette().join(' ')} "$@"\n`, 0o755)

  const sources = await makeVolumes(server, daemonSet, root)
  const fields: ApiObject = {
    'spec.nodeName': host.name,
    'metadata.name': `pod-of-${host.name}`,
    'metadata.namespace': namespace,
  }
  const commandOf = ({ command, args = [], env = [], volumeMounts, securityContext }: ApiObject): string[] => {
    const variables = {
      PATH: '/image:/usr/sbin:/usr/bin:/sbin:/bin',
      KUBERNETES_SERVICE_HOST: API_ADDRESS,
      KUBERNETES_SERVICE_PORT: String(CLIENT_PORT),
      ...Object.fromEntries(env.map(({ name, valueFrom }: ApiObject) => [name, fields[valueFrom.fieldRef.fieldPath]])),
    }
    return [
      ...'bwrap --die-with-parent --unshare-pid --as-pid-1 --clearenv --proc /proc --dev /dev'.split(' '),
      ...['--ro-bind', '/proc/sys', '/proc/sys', '--ro-bind', `${root}/image`, '/image'],
      ...['--ro-bind', `${root}/account`, ACCOUNT, '--symlink', '/run', '/var/run'],
      ...volumeMounts.flatMap(({ name, mountPath, readOnly }: ApiObject) => [
        readOnly ? '--ro-bind' : '--dev-bind',
        sources.get(name),
        mountPath,
      ]),
      // After the volumes, one of which may contain the path of the clone.
      ...[...SYSTEM, ROOT, process.execPath].flatMap((path) => ['--ro-bind-try', path, path]),
      ...Object.entries(variables).flatMap((variable) => ['--setenv', ...variable]),
      ...['--remount-ro', '/', '--cap-drop', 'ALL'],
      ...securityContext.capabilities.add.flatMap((name: string) => ['--cap-add', `CAP_${name}`]),
      ...command,
      ...args,
    ]
  }
  for (const container of spec.initContainers) await run(commandOf(container), { ...host, timeoutMs: 60_000 })
  const [daemon] = spec.containers
  return {
    root,
    start: () => new RunningDaemon(host, commandOf(daemon)),
    /** Runs a probe with the volumes of the daemon's container. */
    exec: (command: readonly string[]) => attempt(commandOf({ ...daemon, command, args: [] }), host),
  }
}
