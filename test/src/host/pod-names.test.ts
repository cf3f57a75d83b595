// The names of pods and containers, from files as their runtimes write them.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { type PodNames, readPodNames } from '../../../src/host/pod-names.ts'

function namesWith(files: Record<string, unknown>): PodNames {
  const root = mkdtempSync(join(tmpdir(), 'pod-names-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), typeof content === 'string' ? content : JSON.stringify(content))
  }
  return readPodNames(root)
}

function cniResult(port: string, args: Record<string, unknown>): object {
  const interfaces = [{ name: port }, { name: 'eth0', sandbox: '/var/run/netns/cni-1' }]
  return { kind: 'cniCacheV1', cniArgs: Object.entries(args), result: { interfaces } }
}

test('a pod has its namespace in its name, and a container of Podman with CNI has not', () => {
  const { byPort } = namesWith({
    'var/lib/cni/results/a': cniResult('veth1', { K8S_POD_NAMESPACE: 'db', K8S_POD_NAME: 'db', K8S_POD_UID: '1' }),
    'var/lib/cni/results/b': cniResult('veth2', { K8S_POD_NAMESPACE: 'web', K8S_POD_NAME: 'web' }),
  })
  expect(Object.fromEntries(byPort)).toEqual({ veth1: 'db/db', veth2: 'web' })
})

test('running containers of Docker and Podman are found by their namespaces', () => {
  const podman = 'var/lib/containers/storage/overlay-containers'
  const { byNetns } = namesWith({
    'etc/docker/daemon.json': { 'data-root': '/srv' },
    'srv/containers/a/config.v2.json': { Name: '/web', NetworkSettings: { SandboxKey: '/var/run/docker/netns/1' } },
    'srv/containers/b/config.v2.json': { Name: '/stopped', NetworkSettings: { SandboxKey: '' } },
    [`${podman}/volatile-containers.json`]: [{ id: 'c1', names: ['db'] }],
    [`${podman}/c1/userdata/config.json`]: { linux: { namespaces: [{ type: 'network', path: '/run/netns/netns-2' }] } },
  })
  expect(Object.fromEntries(byNetns)).toEqual({ '/run/docker/netns/1': 'web', '/run/netns/netns-2': 'db' })
})

test.each([
  '{"cniArgs":',
  'null',
  { cniArgs: [7], result: [] },
  ...['a\u001b[2J', 'a; b', '-a', 'a'.repeat(254), 7].map((name) =>
    cniResult('veth1', { K8S_POD_NAMESPACE: 'default', K8S_POD_NAME: name }),
  ),
])('a damaged file or an invalid name gives no name (%#)', (content) => {
  expect(namesWith({ 'var/lib/cni/results/a': content }).byPort.size).toBe(0)
})
