// An image that starts as kube-network-policies 1.0.0 does (pkg/cmd/cmd.go): it asks once for the port of its metrics and once
// for its netfilter queue, and keeps running if another process has them. A TCP port stands for the queue.
import { createHash } from 'node:crypto'
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { run } from '../../../src/host/command.ts'
import { NODES, type NodeName } from './addresses.ts'
import type { Cluster } from './cluster.ts'

/** The default of both charts. */
export const NETPOL_IMAGE = 'registry.k8s.io/networking/kube-network-policies:v1.0.0'

const QUEUE_PORT = 9081
const SAMPLE_MS = 200
const PROGRAM = `#!/bin/busybox sh
  case "$*" in *--help) exit 0 ;; esac
  trap exit TERM
  busybox httpd -h /www -p 9080
  busybox httpd -h /www -p ${QUEUE_PORT}
  busybox sleep 2147483647 &
  wait`

/** Packs BusyBox and the program as an archive of Docker, and imports it on each node. */
export async function importNetpolImage(cluster: Cluster): Promise<void> {
  const folder = mkdtempSync(`${cluster.folder}/netpol-`)
  for (const path of ['bin', 'www']) mkdirSync(`${folder}/root/${path}`, { recursive: true })
  writeFileSync(`${folder}/root/bin/netpol`, PROGRAM, { mode: 0o755 })
  writeFileSync(`${folder}/root/www/index.html`, '')
  const libraries = '$(ldd /bin/busybox 2>/dev/null | grep -o "/[^ ]*")'
  await run(['sh', '-c', `cp -L --parents /bin/busybox ${libraries} "$0"`, `${folder}/root`])
  await run(['tar', '-cf', `${folder}/layer.tar`, '-C', `${folder}/root`, '.'])

  const digest = createHash('sha256')
    .update(readFileSync(`${folder}/layer.tar`))
    .digest('hex')
  const architecture = process.arch === 'x64' ? 'amd64' : process.arch
  const config = { os: 'linux', architecture, config: {}, rootfs: { type: 'layers', diff_ids: [`sha256:${digest}`] } }
  const manifest = [{ Config: 'config.json', RepoTags: [NETPOL_IMAGE], Layers: ['layer.tar'] }]
  writeFileSync(`${folder}/config.json`, JSON.stringify(config))
  writeFileSync(`${folder}/manifest.json`, JSON.stringify(manifest))
  await run(['tar', '-cf', `${folder}/image.tar`, '-C', folder, 'manifest.json', 'config.json', 'layer.tar'])
  for (const node of NODES)
    await cluster.on(node, ['ctr', '--namespace=k8s.io', 'images', 'import', `${folder}/image.tar`])
}

/** Returns whether a container of the node holds the queue. */
export async function enforcesPolicies(cluster: Cluster, node: NodeName): Promise<boolean> {
  const { exitCode } = await cluster.tryOn(node, ['busybox', 'wget', '-qO-', `http://127.0.0.1:${QUEUE_PORT}/`])
  return exitCode === 0
}

/** Resolves with the total time for which each node had no holder of the queue while `work` ran, in milliseconds. */
export async function policyGapsDuring(cluster: Cluster, work: () => Promise<void>): Promise<number[]> {
  let isWorking = true
  const measure = async (node: NodeName): Promise<number> => {
    let gapMs = 0
    while (isWorking) {
      const startMs = performance.now()
      const [isEnforced] = await Promise.all([enforcesPolicies(cluster, node), pause(SAMPLE_MS)])
      if (!isEnforced) gapMs += performance.now() - startMs
    }
    return Math.round(gapMs)
  }
  const gaps = Promise.all(NODES.map(measure))
  await work().finally(() => (isWorking = false))
  return gaps
}

/** Resolves with the inode of the socket that stands for the queue. It stays the same only while the queue is held without a gap. */
export async function queueOf(cluster: Cluster, node: NodeName): Promise<string> {
  const listing = await cluster.on(node, ['ss', '--listening', '--tcp', '--extended', `sport = :${QUEUE_PORT}`])
  const inode = /\bino:(\d+)/.exec(listing)?.[1]
  if (inode === undefined) throw new Error(`no container of ${node} holds the queue`)
  return inode
}
