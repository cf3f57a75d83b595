// `nodes` and `remove-node` with the stores that `init` has not made. Addresses of loopback answer; the runner has no other route.
// @module-tag openssl
import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { systemClock } from '../../../src/base/clock.ts'
import { nodesCommand } from '../../../src/cli/hosts/nodes.ts'
import { removeNodeCommand } from '../../../src/cli/hosts/remove-node.ts'
import { FileStore } from '../../../src/daemon/store/file/file-store.ts'
import { jsonOfCommand } from '../../support/etcd/first-host.ts'
import { CONFIG, request } from '../../support/etcd/store-harness.ts'
import { RecordingLog } from '../../support/host/recording-log.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { modelServer, serverUnderTest } from '../../support/kubernetes/api-server.ts'
import { nodeObject, vxlanAnnotations } from '../../support/kubernetes/objects.ts'

const apiServer = serverUnderTest(modelServer)

function commandsWith(...flags: string[]) {
  const all = [...flags, '--state-dir', temporaryDirectory()]
  return {
    nodes: async () => (await jsonOfCommand((output, exit) => nodesCommand(output, exit), all)).nodes,
    removeNode: (word: string) => jsonOfCommand(removeNodeCommand, [word, '--yes', ...all]),
  }
}

test('the nodes of a directory are listed with their answers, and only the named lease is freed', async () => {
  const directory = temporaryDirectory()
  writeFileSync(`${directory}/config`, CONFIG)
  const hosts = [
    ['db1', '127.0.0.2', '10.244.1.0/24'],
    ['db10', '192.0.2.9', '10.244.2.0/24'],
  ] as const
  for (const [hostName, address, subnet] of hosts) {
    const store = new FileStore(directory, {
      clock: systemClock(),
      log: new RecordingLog(),
      random: Math.random,
      hostName,
    })
    await store.acquire(request(address, subnet))
    await store.close()
  }
  const { nodes, removeNode } = commandsWith('--store', `file:${directory}`)
  expect(await nodes()).toMatchObject([
    { name: 'db1', address: '127.0.0.2', subnet: '10.244.1.0/24', answers: true, admitted: null, isMember: null },
    { name: 'db10', answers: false },
  ])
  expect((await removeNode('db')).outcome).toBe('nothing-to-do')
  expect((await removeNode('db10')).outcome).toBe('removed')
  expect(await nodes()).toMatchObject([{ name: 'db1' }])
})

test('the Nodes of Kubernetes are listed, and their removal is left to kubectl', async () => {
  await apiServer().create(nodeObject('node1', ['10.244.1.0/24'], vxlanAnnotations('127.0.0.2', '0a:00:00:00:00:01')))
  const { nodes, removeNode } = commandsWith('--kube-subnet-mgr', '--kubeconfig-file', apiServer().kubeconfig())
  expect(await nodes()).toMatchObject([{ name: 'node1', address: '127.0.0.2', subnet: '10.244.1.0/24', answers: true }])
  await expect(removeNode('node1')).rejects.toMatchObject({
    remedy: { list: [{ command: 'kubectl delete node node1' }] },
  })
})
