// The credentials, configuration files and command lines of the programs of the test cluster.

import { randomUUID } from 'node:crypto'
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import type { IpFamily } from '../../../src/base/ip-family.ts'
import { withPort } from '../../../src/base/text.ts'
import { type Certificates, makeCertificates } from '../etcd/certificates.ts'
import { API_SERVICE, type ByFamily, HOST_ADDRESS, listed, type NodeName, SERVICE_NETWORK } from './addresses.ts'
import { IMAGES } from './images.ts'

export interface ClusterSettings {
  /** The first family is the primary one of the nodes, the pods, the Services and the API server. */
  readonly families: readonly [IpFamily, ...IpFamily[]]
  readonly nodes: readonly NodeName[]
  readonly podNetwork: ByFamily
  readonly proxyMode: 'iptables' | 'nftables'
  /** The variant of iptables on the nodes. */
  readonly iptables: 'nft' | 'legacy'
  /** Whether the nodes also get the image of the last release. */
  readonly withRelease: boolean
}

/** The command lines of the control plane. */
export interface ControlPlane {
  readonly etcd: string[]
  readonly apiServer: string[]
  /** These need the API server. */
  readonly controllers: string[][]
}

const API_PORT = 6443
const ETCD_URL = 'http://127.0.0.1:2379'

/** The defaults of containerd. Debian's build has /usr/lib/cni. */
export const DEFAULT_CNI_FOLDERS = { plugins: '/opt/cni/bin', configs: '/etc/cni/net.d' }

export function containerdConfig({ plugins, configs }: typeof DEFAULT_CNI_FOLDERS): string {
  return `version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "${IMAGES.tools}"
# Without CAP_SYS_RESOURCE runc cannot lower oom_score_adj, and no sandbox would start.
restrict_oom_score_adj = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "${plugins}"
conf_dir = "${configs}"
`
}

/** Writes the files that node-init.sh and the control plane read. */
export function configure(folder: string, settings: ClusterSettings): ControlPlane {
  const apiAddress = HOST_ADDRESS.control[settings.families[0]]
  const certificates = makeCertificates(folder, [apiAddress, ...Object.values(API_SERVICE)])
  const { ca } = certificates.server
  const cluster = { server: `https://${withPort(apiAddress, API_PORT)}`, 'certificate-authority': ca }
  addAccount(folder, cluster, 'admin', 'admin', 'system:masters')
  addAccount(folder, cluster, 'kube-proxy', 'system:kube-proxy', 'system:authenticated')
  addAccount(folder, cluster, 'k3scontroller', 'system:k3s-controller', 'system:authenticated')
  for (const node of settings.nodes) addAccount(folder, cluster, node, `system:node:${node}`, 'system:nodes')
  writeFileSync(`${folder}/containerd.toml`, containerdConfig(DEFAULT_CNI_FOLDERS))
  writeFileSync(`${folder}/kubelet.json`, JSON.stringify(kubeletConfig(ca)))
  writeFileSync(`${folder}/kube-proxy.json`, JSON.stringify(proxyConfig(folder, settings)))
  return controlPlane(folder, settings, certificates)
}

function addAccount(folder: string, cluster: object, name: string, user: string, group: string): void {
  const token = randomUUID()
  appendFileSync(`${folder}/tokens.csv`, `${token},${user},${user},${group}\n`)
  const kubeconfig = {
    apiVersion: 'v1',
    kind: 'Config',
    'current-context': name,
    clusters: [{ name, cluster }],
    users: [{ name, user: { token } }],
    contexts: [{ name, context: { cluster: name, user: name } }],
  }
  writeFileSync(`${folder}/${name}.kubeconfig`, JSON.stringify(kubeconfig), { mode: 0o600 })
}

function kubeletConfig(ca: string): object {
  return {
    apiVersion: 'kubelet.config.k8s.io/v1beta1',
    kind: 'KubeletConfiguration',
    containerRuntimeEndpoint: 'unix:///run/containerd/containerd.sock',
    authentication: { x509: { clientCAFile: ca }, anonymous: { enabled: false }, webhook: { enabled: false } },
    authorization: { mode: 'AlwaysAllow' },
    cgroupDriver: 'cgroupfs',
    failCgroupV1: false,
    failSwapOn: false,
    // The kubelet refuses to start where it would otherwise write a sysctl of the machine.
    protectKernelDefaults: true,
    // Without CAP_SYS_RESOURCE the kubelet can neither lower its score nor raise its limit.
    oomScoreAdj: 0,
    maxOpenFiles: Number(/^Max open files +\d+ +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1]),
    // The disk is the machine's, however full it is, and a collected image cannot be pulled again.
    evictionHard: { 'memory.available': '100Mi' },
    imageGCHighThresholdPercent: 100,
    // The default lies in the machine's /usr.
    volumePluginDir: '/var/lib/kubelet/volume-plugins',
    resolvConf: '',
  }
}

function proxyConfig(folder: string, { families, podNetwork, proxyMode }: ClusterSettings): object {
  return {
    apiVersion: 'kubeproxy.config.k8s.io/v1alpha1',
    kind: 'KubeProxyConfiguration',
    clientConnection: { kubeconfig: `${folder}/kube-proxy.kubeconfig` },
    mode: proxyMode,
    clusterCIDR: listed(podNetwork, families),
    oomScoreAdj: 0,
    // The size of the conntrack table belongs to the machine.
    conntrack: { maxPerCore: 0, min: 0 },
  }
}

function controlPlane(
  folder: string,
  { families, podNetwork }: ClusterSettings,
  { server, client }: Certificates,
): ControlPlane {
  const services = { 'service-cluster-ip-range': listed(SERVICE_NETWORK, families) }
  // With leader election a busy machine would end the controllers.
  const controller = { kubeconfig: `${folder}/admin.kubeconfig`, 'leader-elect': false, 'secure-port': 0 }
  return {
    etcd: command('etcd', {
      'data-dir': `${folder}/etcd`,
      'unsafe-no-fsync': true,
      'listen-client-urls': ETCD_URL,
      'advertise-client-urls': ETCD_URL,
    }),
    apiServer: command('kube-apiserver', {
      ...services,
      'etcd-servers': ETCD_URL,
      'advertise-address': HOST_ADDRESS.control[families[0]],
      'secure-port': API_PORT,
      'tls-cert-file': server.cert,
      'tls-private-key-file': server.key,
      'token-auth-file': `${folder}/tokens.csv`,
      'kubelet-client-certificate': client.cert,
      'kubelet-client-key': client.key,
      'kubelet-preferred-address-types': 'InternalIP',
      'authorization-mode': 'Node,RBAC',
      'enable-admission-plugins': 'NodeRestriction',
      'service-account-issuer': 'https://kubernetes.default.svc',
      'service-account-key-file': server.cert,
      'service-account-signing-key-file': server.key,
      'allow-privileged': true,
    }),
    controllers: [
      command('kube-controller-manager', {
        ...controller,
        ...services,
        'allocate-node-cidrs': true,
        'cluster-cidr': listed(podNetwork, families),
        'service-account-private-key-file': server.key,
        'root-ca-file': server.ca,
        'flex-volume-plugin-dir': `${folder}/volume-plugins`,
      }),
      command('kube-scheduler', controller),
    ],
  }
}

function command(program: string, flags: Readonly<Record<string, unknown>>): string[] {
  return [program, ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`)]
}
