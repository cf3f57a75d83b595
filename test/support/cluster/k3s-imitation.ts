// k3s as far as the pod network is concerned, on the nodes of the test cluster: its folders, its setting `flannel-backend`, and
// its built-in flannel, for which a flanneld stands. node1 is the server. node2 is an agent on a board without vxlan.
import { writeFileSync } from 'node:fs'
import { parse } from 'yaml'
import { run } from '../../../src/host/command.ts'
import { asOperator, operatorFolder } from '../kubernetes/replace-steps.ts'
import { ROOT } from '../rules/source-tree.ts'
import { NODES, type NodeName } from './addresses.ts'
import type { Cluster } from './cluster.ts'
import { containerdConfig, DEFAULT_CNI_FOLDERS } from './configuration.ts'
import { IMAGES } from './images.ts'
import { until } from './until.ts'

export const SERVER: NodeName = 'node1'
export const BOARD: NodeName = 'node2'
export const K3S_POD_NETWORK = '10.42.0.0/16'

const DATA = '/var/lib/rancher/k3s/data'
const OWN_CNI_FOLDERS = { plugins: `${DATA}/cni`, configs: '/var/lib/rancher/k3s/agent/etc/cni/net.d' }
const NET_CONF = '/var/lib/rancher/k3s/agent/etc/flannel/net-conf.json'

const CNI_CONFIG = {
  name: 'cbr0',
  cniVersion: '1.0.0',
  plugins: [
    { type: 'flannel', delegate: { hairpinMode: true, forceAddress: true, isDefaultGateway: true } },
    { type: 'portmap', capabilities: { portMappings: true } },
    { type: 'bandwidth', capabilities: { bandwidth: true } },
  ],
}

/** Unpacks the release `$0` in place of the last one. Our plugin stands for flannel's, and lies in the folder `$1`. */
const UNPACK = `rm -rf ${DATA}
  mkdir -p "${DATA}/$0/bin" ${DATA}/cni
  ln -s "${DATA}/$0" ${DATA}/current
  cd "${DATA}/$0/bin"
  for plugin in bandwidth bridge host-local loopback portmap; do ln -s "/usr/lib/cni/$plugin" .; done
  ln -s "$1/flannel" .
  ln -s "$PWD"/* ${DATA}/cni`

/** All nodes share a kernel, so the `ip` in the board's image answers as a kernel without vxlan does. */
const IP_WITHOUT_VXLAN = `#!/bin/sh
case " $* " in *' add '*'type vxlan '*) echo 'Error: Unknown device type.' >&2; exit 2 ;; esac
PATH=/usr/sbin:/usr/bin:/sbin:/bin exec ip "$@"
`
const IMAGE_LAYERS = '/var/lib/containerd/io.containerd.snapshotter.v1.overlayfs/snapshots'

/** The commands that concern k3s itself only say that they were called. */
const SERVICE_COMMANDS = `systemctl() { echo "called: systemctl $*"; }
reboot() { echo 'called: reboot'; }`

export class K3sImitation {
  /** The node whose settings count for the cluster. */
  server: NodeName = SERVER
  readonly #cluster: Cluster
  readonly #operatorFolder: string

  private constructor(cluster: Cluster) {
    this.#cluster = cluster
    this.#operatorFolder = operatorFolder(cluster.folder)
  }

  /** Lays out both nodes. They have no plugin in /opt/cni/bin, as a host on which only k3s is installed. */
  static async on(cluster: Cluster): Promise<K3sImitation> {
    const k3s = new K3sImitation(cluster)
    const flannelette = [process.execPath, `${ROOT}/dist/src/main.js`]
    await cluster.on('control', [...flannelette, 'install-cni', `${cluster.folder}/k3s-plugin/flannel`])
    await k3s.unpack('first-release')
    for (const node of NODES) {
      await cluster.on(node, ['rm', '-r', DEFAULT_CNI_FOLDERS.plugins])
      // The manual names this registry and this tag.
      const names = [
        `docker.io/library/${IMAGES.current}`,
        `registry.example/${IMAGES.current}`,
        'docker.io/library/flannelette:local',
      ]
      await cluster.on(node, ['ctr', '--namespace=k8s.io', 'images', 'tag', ...names])
    }
    const launcher = await cluster.on(BOARD, [
      'sh',
      '-c',
      `ls ${IMAGE_LAYERS}/*/fs/usr/local/bin/flannelette | tail -n 1`,
    ])
    await k3s.#write(BOARD, launcher.trim().replace(/flannelette$/, 'ip'), IP_WITHOUT_VXLAN)
    return k3s
  }

  /** Replaces k3s's programs on both nodes, as an upgrade does. */
  async unpack(release: string): Promise<void> {
    const flannelPlugin = `${this.#cluster.folder}/k3s-plugin`
    for (const node of NODES) await this.#cluster.on(node, ['sh', '-ec', UNPACK, release, flannelPlugin])
  }

  /** Runs commands of the manual on a node, and then does what they have asked of k3s. Returns their output. */
  async run(node: NodeName, commands: string): Promise<string> {
    const script = `${SERVICE_COMMANDS}\n${commands.replaceAll('BOARD', BOARD)}`
    const output = await this.#cluster.on(node, asOperator(this.#operatorFolder, script))
    const unit = node === this.server ? 'k3s' : 'k3s-agent'
    for (const [, call] of output.matchAll(/^called: (.*)/gm)) {
      if (call === `systemctl restart ${unit}`) await this.restart(node)
      // Without k3s a host that has booted again is of no concern to the cluster.
      else if (call === 'reboot') await this.#cluster.powerOff(node)
      else if (call !== `systemctl disable --now ${unit}`) throw new Error(`${node} cannot do: ${call}`)
    }
    return output
  }

  /** Restarts containerd and the built-in flannel with the setting of the server. Pods keep running. */
  async restart(node: NodeName): Promise<void> {
    const cluster = this.#cluster
    const backend = await this.#flannelBackend()
    if (await this.#pidOf(node, 'flanneld')) await cluster.signal(node, 'flanneld', 'SIGTERM')
    await until('the end of flanneld', async () => (await this.#pidOf(node, 'flanneld')) === '', 100)
    await this.restartContainerd(node, backend !== 'none')
    if (backend !== 'none') await this.#startFlannel(node, backend)
  }

  /** k3s uses its own CNI folders while its flannel is on. */
  async restartContainerd(node: NodeName, hasFlannel: boolean): Promise<void> {
    const cluster = this.#cluster
    const folders = hasFlannel ? OWN_CNI_FOLDERS : DEFAULT_CNI_FOLDERS
    if (hasFlannel) await this.#write(node, `${folders.configs}/10-flannel.conflist`, JSON.stringify(CNI_CONFIG))
    writeFileSync(`${cluster.folder}/containerd.toml`, containerdConfig(folders))
    const old = await this.#pidOf(node, 'containerd')
    await cluster.signal(node, 'containerd', 'SIGTERM')
    await until('a new containerd', async () => ![old, ''].includes(await this.#pidOf(node, 'containerd')), 100)
    await until('the answer of containerd', () => cluster.on(node, ['ctr', 'version']))
  }

  async #startFlannel(node: NodeName, backend: string): Promise<void> {
    const cluster = this.#cluster
    // A node has another PATH.
    const flanneld = await run(['sh', '-c', 'command -v flanneld'])
    await this.#write(node, NET_CONF, JSON.stringify({ Network: K3S_POD_NETWORK, Backend: { Type: backend } }))
    await cluster.on(node, ['rm', '-f', '/run/flannel/subnet.env'])
    cluster.startOn(node, [
      ...['env', `NODE_NAME=${node}`, flanneld.trim(), '--kube-subnet-mgr', '--ip-masq'],
      `--kubeconfig-file=${cluster.folder}/admin.kubeconfig`,
      `--net-config-path=${NET_CONF}`,
      '--set-node-network-unavailable=false',
    ])
    await until('subnet.env of flanneld', () => cluster.on(node, ['cat', '/run/flannel/subnet.env']))
  }

  async #flannelBackend(): Promise<string> {
    const { stdout } = await this.#cluster.tryOn(this.server, ['sh', '-c', 'cat /etc/rancher/k3s/config.yaml.d/*.yaml'])
    return parse(stdout)?.['flannel-backend'] ?? 'vxlan'
  }

  /** Returns an empty text if the program does not run on the node. */
  async #pidOf(node: NodeName, program: string): Promise<string> {
    return (await this.#cluster.tryOn(node, ['pgrep', '--exact', program])).stdout
  }

  async #write(node: NodeName, path: string, text: string): Promise<void> {
    await this.#cluster.on(node, ['sh', '-ec', 'mkdir -p "$(dirname "$0")"; cat >"$0"; chmod +x "$0"', path], text)
  }
}
