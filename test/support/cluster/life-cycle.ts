// The life of a pod network as steps for one cluster: install, other flags, a reboot, a Node that registers again, uninstall.
// Each step starts where the one before it ended, because a new cluster costs more than most steps.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { purlsOfValidSbom, SBOM_FILE } from '../package/sbom.ts'
import { NODE_NETWORK, NODES, type NodeName } from './addresses.ts'
import type { Cluster, ClusterOptions } from './cluster.ts'
import { clusterUnderTest } from './cluster-under-test.ts'
import { applyKustomization, inDaemonPod, installChart, NAMESPACE, rolledOut } from './install.ts'
import { clusterInventory, nodeInventory } from './inventory.ts'
import { expectAllPaths, type Masquerade } from './paths.ts'
import { hurry } from './rollouts.ts'
import { PATIENCE_MS, until } from './until.ts'
import { deleteWorkloads, startWorkloads } from './workloads.ts'

type Installer = 'kustomize' | 'helm'

const UNINSTALL = 'docs/deploy/uninstall'
const STATUS_FILE = '/var/lib/flannelette/status.json'
const PATIENT = { timeout: PATIENCE_MS / 2, interval: 1000 }

const TITLES: Readonly<Record<Masquerade, string>> = {
  on: 'with --ip-masq',
  'except-nodes': 'with --ip-masq-exclude for the nodes',
  off: 'without --ip-masq',
}

/** What may stay after an uninstall: the words of the manual, and the lines of the inventory that they cover. */
const STAYS: Readonly<Record<string, RegExp>> = {
  '/run/flannel': /: file \/run\/flannel$/,
  '/run/flannelette': /: file \/run\/flannelette$/,
  '/run/wireguard': /: file \/run\/wireguard$/,
  '/var/lib/flannelette': /: file \/var\/lib\/flannelette$/,
  '/var/lib/cni': /: file \/var\/lib\/cni(\/networks|\/results)?$/,
  '/run/xtables.lock': /: file \/run\/xtables\.lock$/,
  'CNI-HOSTPORT-': /: iptables .*CNI-HOSTPORT-/,
}

/** Each method declares a test. */
export class LifeCycle {
  readonly #cluster: () => Cluster
  readonly #installer: Installer
  #beforeInstall: readonly string[] = []
  #masquerade: Masquerade = 'on'

  constructor(installer: Installer, options: ClusterOptions) {
    this.#installer = installer
    this.#cluster = clusterUnderTest(options, async (cluster) => {
      this.#beforeInstall = await clusterInventory(cluster)
    })
  }

  /** Installs, or rolls out other flags. */
  pathsWork(masquerade: Masquerade): void {
    test(`every path to a pod works ${TITLES[masquerade]}`, async () => {
      const cluster = this.#cluster()
      await this.#install(masquerade)
      await rolledOut(cluster)
      // The CNI plugin decides at the start of a pod whether `bridge` masquerades it.
      if ((masquerade === 'off') !== (this.#masquerade === 'off')) await deleteWorkloads(cluster)
      this.#masquerade = masquerade
      await expectAllPaths(cluster, masquerade)
      for (const node of NODES) await inDaemonPod(cluster, node, ['flannelette', 'doctor'])
    })
  }

  imageIsComplete(): void {
    test('the image captures connections, and lists its software', async () => {
      const inImage = (...argv: string[]) => inDaemonPod(this.#cluster(), 'node1', argv)
      expect(await inImage('sh', '-c', 'flannelette trace --connections --for 1s 2>&1')).toContain('tracing')
      const purls = purlsOfValidSbom(await inImage('cat', `/opt/flannelette/lib/flannelette/${SBOM_FILE}`))
      const names = purls.map((purl) => purl.split('@')[0])
      expect(names).toEqual(expect.arrayContaining(['pkg:npm/etcd3', 'pkg:generic/node']))
      expect(names.filter((name) => name!.startsWith('pkg:deb/'))).toEqual([])
      expect(await inImage('cat', '/var/lib/dpkg/status')).toContain('Source: glibc')
    })
  }

  rebootLeavesNothing(): void {
    test('after a power cut a node has its network again, and keeps nothing of its old pods', async () => {
      const cluster = this.#cluster()
      const old = (await startWorkloads(cluster)).web2
      const stored = async () =>
        (await nodeInventory(cluster, 'node2'))
          .filter((line) => /^file \/(etc|opt|var)\//.test(line))
          // The names of a pod's files hold its address or the id of its sandbox.
          .map((line) => line.replace(/[\da-f]{64}|(?<=\/cbr0\/)[\d.:a-f]+$/, 'POD'))
          .sort()
      const before = await stored()

      await cluster.powerOff('node2')
      await cluster.powerOn('node2')

      expect((await startWorkloads(cluster)).web2.addresses).not.toEqual(old.addresses)
      await expectAllPaths(cluster, this.#masquerade)
      await expect.poll(stored, PATIENT).toEqual(before)
    })
  }

  newRegistrationLeavesNothing(): void {
    test('a Node that registers again gets a new subnet, and no node keeps anything of the old one', async () => {
      const cluster = this.#cluster()
      const subnetsOf = async (node: NodeName): Promise<string[]> =>
        JSON.parse(await cluster.read(`/api/v1/nodes/${node}`)).spec.podCIDRs
      // Either node may get the first subnet. Its address is also that of the whole network, which stays in routes and rules.
      const renewed = (await subnetsOf('node2'))[0]!.endsWith('.0.0/24') ? 'node1' : 'node2'
      const subnets = () => subnetsOf(renewed)
      const old = await subnets()
      const prefixes = old.map((subnet) => subnet.replace(/0?\/\d+$/, ''))
      const mentions = async () => {
        const search = ['grep', '-rlF', '--exclude=status.json', ...prefixes.map((prefix) => `-e${prefix}`)]
        const lines = await clusterInventory(cluster)
        const found = lines.filter((line) => prefixes.some((prefix) => line.includes(prefix)))
        for (const node of NODES) {
          const { stdout } = await cluster.tryOn(node, [
            ...search,
            '/run/flannel',
            '/var/lib/flannelette',
            '/var/lib/cni',
          ])
          if (stdout !== '') found.push(`${node}: ${stdout}`)
          // A packet that was under way when its subnet ended stays in the record of rejected packets.
          const { offenders: _, ...status } = JSON.parse(await cluster.on(node, ['cat', STATUS_FILE]))
          if (prefixes.some((prefix) => JSON.stringify(status).includes(prefix))) found.push(`${node}: ${STATUS_FILE}`)
        }
        return found
      }
      expect(await mentions()).not.toEqual([])

      await cluster.kubectl(['delete', `node/${renewed}`])
      // A kubelet registers its Node only at its start.
      await cluster.signal(renewed, 'kubelet', 'SIGTERM')
      const fresh = await until('the new podCIDR', subnets)
      expect(fresh.filter((subnet) => old.includes(subnet))).toEqual([])
      const prefix = fresh[0]!.replace(/0?\/\d+$/, '')
      await until('the new subnet.env', () => cluster.on(renewed, ['grep', '-F', prefix, '/run/flannel/subnet.env']))
      // The manual asks for both.
      await deleteWorkloads(cluster)
      await cluster.on(renewed, ['ip', 'link', 'delete', 'cni0'])

      await expectAllPaths(cluster, this.#masquerade)
      await expect.poll(mentions, PATIENT).toEqual([])
    })
  }

  uninstallLeavesNothing(): void {
    test('an uninstall leaves nothing that the manual does not name', async () => {
      const cluster = this.#cluster()
      const leftovers = async () =>
        (await clusterInventory(cluster)).filter(
          (line) => !this.#beforeInstall.includes(line) && !Object.values(STAYS).some((stays) => stays.test(line)),
        )
      expect(await leftovers()).toEqual(expect.arrayContaining(['node1: device cni0', 'namespace/kube-flannel']))

      await deleteWorkloads(cluster)
      await this.#uninstall()

      await expect.poll(leftovers, PATIENT).toEqual([])
      const manual = /^## Uninstall$(.*?)^## /ms.exec(readFileSync('docs/kubernetes.md', 'utf8'))?.[1]
      for (const words of Object.keys(STAYS)) expect(manual).toContain(words)
    })
  }

  async #install(masquerade: Masquerade): Promise<void> {
    const cluster = this.#cluster()
    const exclusions = cluster.families.map((family) => `--ip-masq-exclude=${NODE_NETWORK[family]}`)
    const flags = { on: ['--ip-masq'], 'except-nodes': ['--ip-masq', ...exclusions], off: [] }[masquerade]
    // `on` is what the manifests and the chart ship. Both nodes roll at once: rollout.test.ts has the shipped pace.
    if (this.#installer === 'helm') {
      const set = [flags.length === 0 ? 'args=null' : `args={${flags}}`, 'maxSurge=2', 'minReadySeconds=0']
      await installChart(cluster, masquerade === 'on' ? {} : { set })
      return
    }
    const editArgs = (args: string[]) => [...args.filter((arg) => arg !== '--ip-masq'), ...flags]
    await applyKustomization(cluster, masquerade === 'on' ? {} : { editArgs })
    await hurry(cluster)
  }

  async #uninstall(): Promise<void> {
    const cluster = this.#cluster()
    if (this.#installer === 'helm') {
      await cluster.helm(['uninstall', 'flannelette', `--namespace=${NAMESPACE}`])
      await cluster.kubectl(['delete', '--filename=docs/deploy/kubernetes/namespace.yaml'])
    } else {
      await cluster.kubectl(['delete', '--kustomize=docs/deploy/kubernetes'])
    }
    await cluster.kubectl(['apply', `--filename=${UNINSTALL}/daemonset.yaml`])
    await cluster.kubectl(['rollout', 'status', `--filename=${UNINSTALL}/daemonset.yaml`, '--timeout=280s'])
    await cluster.kubectl(['delete', `--filename=${UNINSTALL}/daemonset.yaml`])
    for (const node of NODES) {
      await cluster.kubectl(['patch', `node/${node}`, '--subresource=status', `--patch-file=${UNINSTALL}/node.yaml`])
    }
  }
}
