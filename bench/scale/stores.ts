// Real stores on loopback, to which the benchmark adds peers as flanneld would.
import { writeFileSync } from 'node:fs'
import { makeCertificates } from '../../test/support/etcd/certificates.ts'
import { EtcdServer, freePort } from '../../test/support/etcd/etcd-server.ts'
import { numberedPeer } from '../../test/support/host/peer-lease.ts'
import { ADMIN_TOKEN } from '../../test/support/kubernetes/api-model.ts'
import { API_ADDRESS, ApiServer } from '../../test/support/kubernetes/api-server.ts'
import { largeNode, nodeObject } from '../../test/support/kubernetes/objects.ts'
import { realServer } from '../../test/support/kubernetes/real-server.ts'

export const OWN_NODE = 'bench'
const CONFIG = '{"Network":"10.0.0.0/8","SubnetMin":"10.200.0.0","Backend":{"Type":"vxlan"}}'

export interface BenchStore {
  /** The flags by which a daemon uses the store. */
  readonly flags: readonly string[]
  addPeer(index: number): Promise<void>
  close(): Promise<void>
}

export async function startEtcd(): Promise<BenchStore> {
  const etcd = await EtcdServer.start()
  const call = async (path: string, body: object): Promise<{ ID?: string }> => {
    const response = await fetch(`${etcd.url}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })
    if (!response.ok) throw new Error(`etcd refuses ${path}: ${await response.text()}`)
    return JSON.parse(await response.text())
  }
  const put = (key: string, value: string, lease?: string) =>
    call('kv/put', { key: btoa(`/coreos.com/network/${key}`), value: btoa(value), lease })
  await put('config', CONFIG)
  return {
    flags: [`--etcd-endpoints=${etcd.url}`],
    async addPeer(index) {
      const { subnet, publicIp, mac } = numberedPeer(index)
      const value = { PublicIP: publicIp, BackendType: 'vxlan', BackendData: { VNI: 1, VtepMAC: mac } }
      const lease = await call('lease/grant', { TTL: 86_400 })
      await put(`subnets/${subnet.replace('/', '-')}`, JSON.stringify(value), lease.ID)
    },
    close: () => etcd.stop(),
  }
}

export async function startKubernetes(directory: string): Promise<BenchStore> {
  const files = { directory, port: await freePort(), tls: makeCertificates(directory, [API_ADDRESS]).server }
  const programs = realServer(files)
  const server = new ApiServer(files, programs)
  await server.start()
  await server.create(nodeObject(OWN_NODE, ['10.200.0.0/24']))
  writeFileSync(`${directory}/net-conf.json`, CONFIG)
  return {
    flags: [
      '--kube-subnet-mgr',
      `--kubeconfig-file=${server.kubeconfig(undefined, ADMIN_TOKEN)}`,
      `--net-config-path=${directory}/net-conf.json`,
    ],
    addPeer: (index) => server.create(largeNode(index)),
    close: () => programs.close(),
  }
}
