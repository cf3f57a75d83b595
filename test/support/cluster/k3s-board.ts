// The system of a k3s board: a Debian with systemd that shares network, /run/flannel and /var/lib/cni with a node of the test
// cluster. Its unit k3s-agent runs the part of k3s that the node lacks: the built-in flannel, with the agent's settings and rights.
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { basename } from 'node:path'
import { onTestFinished } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { ip } from '../host/own-namespace.ts'
import { CleanMachine } from '../package/clean-machine.ts'
import { CONTAINER_ROOTS } from '../package/container-host.ts'
import { packDeb } from '../package/release.ts'
import { ROOT } from '../rules/source-tree.ts'
import type { Cluster } from './cluster.ts'
import { BOARD, K3S_POD_NETWORK } from './k3s-imitation.ts'
import { until } from './until.ts'

export const BOARD_ROOT = CONTAINER_ROOTS[12]

/** All nodes share a kernel. The agent acts as on one without vxlan until this file exists. */
export const HAS_VXLAN = '/etc/has-vxlan'

const KUBECONFIG = '/var/lib/rancher/k3s/agent/k3scontroller.kubeconfig'

const AGENT = `config=$(cat /etc/rancher/k3s/config.yaml.d/*.yaml | sed -n 's/^flannel-conf: //p')
config=\${config:-/mnt/net-conf.json}
if grep -q vxlan $config && [ ! -e ${HAS_VXLAN} ]; then exit 1; fi
NODE_NAME=${BOARD} exec /mnt/flanneld --kube-subnet-mgr --ip-masq --set-node-network-unavailable=false \\
  --kubeconfig-file=${KUBECONFIG} --net-config-path=$config
`
/** k3s ends without waiting for its flannel. flanneld would wait for the start command, so it is killed. */
const AGENT_UNIT = `[Service]
ExecStart=/bin/sh /mnt/agent.sh
KillMode=process
KillSignal=SIGKILL
Restart=always
RestartSec=5
[Install]
WantedBy=multi-user.target
`
/** The host name has capitals, as many images for boards have. */
const INSTALL_K3S = `echo ${BOARD.toUpperCase()} >/etc/hostname
hostname -F /etc/hostname
echo '/mnt/run-flannel /run/flannel none bind' >>/etc/fstab
echo '/mnt/cni /var/lib/cni none bind' >>/etc/fstab
install -D -m 600 kubeconfig ${KUBECONFIG}
cp k3s-agent.service /etc/systemd/system
systemctl daemon-reload
systemctl start run-flannel.mount var-lib-cni.mount
systemctl enable --now k3s-agent`

const sharedFolder = (cluster: Cluster): string => `${cluster.folder}/board`

/** Boots a system on which k3s is installed and fails. The package lies in the folder of its commands. */
export async function bootBoard(cluster: Cluster): Promise<CleanMachine> {
  const shared = sharedFolder(cluster)
  for (const folder of ['run-flannel', 'cni']) mkdirSync(`${shared}/${folder}`, { recursive: true })
  for (const path of [await packDeb(ROOT), (await run(['which', 'flanneld'])).trim()]) {
    copyFileSync(path, `${shared}/${basename(path)}`)
  }
  writeFileSync(`${shared}/agent.sh`, AGENT)
  writeFileSync(`${shared}/k3s-agent.service`, AGENT_UNIT)
  writeFileSync(`${shared}/net-conf.json`, JSON.stringify({ Network: K3S_POD_NETWORK, Backend: { Type: 'vxlan' } }))
  await giveCredentials(cluster)
  const system = await CleanMachine.boot(await joinNode(cluster), shared, {
    root: BOARD_ROOT,
    target: 'multi-user.target',
  })
  await cluster.on(BOARD, ['ln', '-sT', `${shared}/cni`, '/var/lib/cni'])
  await system.run(INSTALL_K3S)
  return system
}

export async function rebootBoard(cluster: Cluster, system: CleanMachine): Promise<void> {
  // The shared /run/flannel would outlast the reboot, and let pods start before the daemon.
  await system.run('systemctl stop flannelette; rm /run/flannel/subnet.env')
  // The system keeps the old network alive until it has shut down.
  await cluster.on(BOARD, ['ip', 'link', 'delete', 'eth0'])
  await cluster.powerOff(BOARD)
  await cluster.powerOn(BOARD)
  const namespace = await joinNode(cluster)
  await system.reboot(() => namespace)
}

/** The rights on Nodes are those of k3s's role system:k3s-controller. */
async function giveCredentials(cluster: Cluster): Promise<void> {
  for (const [name, verbs, resource] of [
    ['k3s-read', 'get,list,watch', 'nodes'],
    ['k3s-write', 'patch', 'nodes/status'],
  ] as const) {
    await cluster.kubectl(['create', 'clusterrole', name, `--verb=${verbs}`, `--resource=${resource}`])
    await cluster.kubectl([
      'create',
      'clusterrolebinding',
      name,
      `--clusterrole=${name}`,
      '--user=system:k3s-controller',
    ])
  }
  const flattened = ['config', 'view', '--flatten', `--kubeconfig=${cluster.folder}/k3scontroller.kubeconfig`]
  writeFileSync(`${sharedFolder(cluster)}/kubeconfig`, await cluster.kubectl(flattened))
}

/** Shares /run/flannel with the node, and returns a name for its network namespace. */
async function joinNode(cluster: Cluster): Promise<string> {
  // Until the node has mounted its own /run, that folder is the machine's.
  await until('containerd on the board', () => cluster.on(BOARD, ['pgrep', '--exact', 'containerd']))
  await cluster.on(BOARD, ['ln', '-sT', `${sharedFolder(cluster)}/run-flannel`, '/run/flannel'])
  const pid = basename(cluster.procOf(BOARD))
  const namespace = `flx-board-${pid}`
  ip('netns', 'attach', namespace, pid)
  onTestFinished(() => void ip('netns', 'delete', namespace))
  return namespace
}
