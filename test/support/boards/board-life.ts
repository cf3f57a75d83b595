// The life of a node, the same on each board: installation, start, traffic, a restart, a crash, and the removal.
// A life takes minutes, so it goes on after a wrong report (`expect.soft`).
import { expect, type TestContext } from 'vitest'
import { EXIT } from '../../../src/base/errors.ts'
import { KERNEL_FEATURES, type KernelFeatureName, lackInWords } from '../../../src/host/kernel-features.ts'
import type { ReportedFinding } from '../../../src/tools/node/finding.ts'
import { BoardNode, boardObstacle } from './board-node.ts'
import { type Board, UDP_OFFLOADS } from './boards.ts'

const TRANSFER_BYTES = 20_000_000
/** Enough for packets of full size and for offloads. */
const SHORT_TRANSFER_BYTES = 200_000
/** As a shell reports it. */
const EXIT_BY_SIGKILL = 137

export async function expectLifeOn(board: Board, context: TestContext): Promise<void> {
  const obstacle = boardObstacle(board)
  if (obstacle !== null) context.skip(obstacle)

  const node = await BoardNode.install(board)
  expect(await node.shell.run('uname -rm')).toMatch(board.kernel)
  await node.shell.run('echo 1 >/proc/sys/net/ipv4/ip_forward')
  // Docker sets this policy, so a pod needs the daemon's forward rules.
  if (board.workingIptables !== null) await node.shell.run(`iptables-${board.workingIptables} -P FORWARD DROP`)
  const linksAndRoutes = await readLinksAndRoutes(node)
  await expectTruePreflight(board, node)

  const pid = await node.startDaemon()
  const pod = await node.addPod()
  await node.expectEcho(pod, TRANSFER_BYTES)
  await expectSources(board, node, pod)
  await expectTrueStatus(board, node, pid)
  await expectTrueDoctor(board, node)
  const device = await node.shell.run('ip -details link show flannel.1')
  expect.soft(device.includes('tun type tun'), device).toBe(board.describesTun)

  expect(await node.endDaemon('TERM')).toBe(EXIT.ok)
  await node.startDaemon()
  await node.expectEcho(pod, SHORT_TRANSFER_BYTES)

  expect(await node.endDaemon('KILL')).toBe(EXIT_BY_SIGKILL)
  await expectDeathReported(node)
  await node.startDaemon()
  await node.expectEcho(pod, SHORT_TRANSFER_BYTES)
  await expectSources(board, node, pod)

  expect(await node.endDaemon('TERM')).toBe(EXIT.ok)
  await expectTrueCleanup(board, node)
  expect(await readLinksAndRoutes(node)).toBe(linksAndRoutes)
}

async function expectTruePreflight(board: Board, node: BoardNode): Promise<void> {
  const { findings, exitCode } = await node.doctor(`--preflight --etcd-endpoints ${node.peer.etcd.url}`)
  expect.soft(failuresIn(findings)).toEqual([])
  expect.soft(exitCode).toBe(EXIT.ok)
  expectLacksNamed(board, findings)
}

/** The peer sees the pod's own address in the pod network, and outside it that of the board. */
async function expectSources(board: Board, node: BoardNode, pod: string): Promise<void> {
  expect.soft(await node.sourceSeenAt(node.peer.daemon.overlayAddress)).toBe(pod)
  if (board.workingIptables !== null) expect.soft(await node.sourceSeenAt(node.peer.host.address)).toBe(node.address)
}

/** The daemon was told to masquerade, so a node without NAT is degraded. */
async function expectTrueStatus(board: Board, node: BoardNode, pid: number): Promise<void> {
  const { status, daemon, warnings, exitCode } = await node.status()
  expect.soft(daemon).toBe('running')
  expect.soft(status).toMatchObject({ pid, dataplane: 'userspace', peers: [{ publicIp: node.peer.host.address }] })
  expect.soft(status.peers[0]?.traffic?.sentBytes).toBeGreaterThan(TRANSFER_BYTES)
  expect.soft(status.peers[0]?.traffic?.receivedBytes).toBeGreaterThan(TRANSFER_BYTES)
  expect.soft(UDP_OFFLOADS.filter((name) => status.features[name]?.on)).toEqual(board.udpOffloads)
  const faults = status.conditions?.filter(({ severity }) => severity !== 'notice')
  if (board.workingIptables === null) {
    expect.soft(faults).toMatchObject([{ severity: 'degraded', about: 'host' }])
    expect.soft(warnings.join('\n')).toContain('CONFIG_NF_NAT')
    expect.soft(exitCode).toBe(EXIT.failed)
  } else {
    expect.soft(faults).toEqual([])
    expect.soft(exitCode).toBe(EXIT.ok)
  }
}

async function expectTrueDoctor(board: Board, node: BoardNode): Promise<void> {
  const { findings, peers, exitCode } = await node.doctor('--peers')
  expect.soft(peers).toHaveLength(1)
  expectLacksNamed(board, findings)
  if (board.workingIptables === null) {
    expect.soft(failuresIn(findings).filter((failure) => !/\bNAT\b|masquerad/.test(failure))).toEqual([])
  } else {
    expect.soft(failuresIn(findings)).toEqual([])
    expect.soft(exitCode).toBe(EXIT.ok)
  }
}

async function expectDeathReported(node: BoardNode): Promise<void> {
  expect.soft(await node.status()).toMatchObject({ daemon: 'dead', ready: false, exitCode: EXIT.unreachable })
  const { findings, exitCode } = await node.doctor()
  expect.soft(findings).toContainEqual(expect.objectContaining({ check: 'daemon', severity: 'error' }))
  expect.soft(exitCode).toBe(EXIT.failed)
}

async function expectTrueCleanup(board: Board, node: BoardNode): Promise<void> {
  const { shell } = node
  await shell.run('ip link delete veth0 && ip link delete cni0')
  expect.soft(await shell.run('flannelette cleanup --yes --state')).toMatch(/^removed: \d+ things of flannelette$/)
  expect.soft(await shell.run('flannelette cleanup --yes --state')).toBe('nothing of flannelette is on this host')
  // Each program fails on a kernel that has no tables for it.
  const { output: rules } = await shell.attempt('iptables-legacy-save; iptables-nft-save; nft list ruleset')
  expect.soft(rules).not.toMatch(/flannel|MASQUERADE/i)
  if (board.workingIptables !== null) expect.soft(rules).toContain(':FORWARD DROP')
  // The package stays installed.
  expect.soft(await shell.run('find /run /var/lib -path "*flannel*" ! -path "*/dpkg/*" ! -type d')).toBe('')
}

/** `doctor` names exactly what the board lacks, each with its options of the kernel. */
function expectLacksNamed({ lacks }: Board, findings: readonly ReportedFinding[]): void {
  const findingOf = (name: KernelFeatureName) =>
    findings.find(({ check, message }) => check === 'kernel-features' && message.startsWith(lackInWords(name)))
  const features = Object.keys(KERNEL_FEATURES) as KernelFeatureName[]
  expect.soft(features.filter(findingOf).sort()).toEqual([...lacks].sort())
  for (const name of lacks) expect.soft(findingOf(name)?.remedy).toContain(KERNEL_FEATURES[name].options.join(', '))
}

function failuresIn(findings: readonly ReportedFinding[]): string[] {
  return findings
    .filter(({ severity }) => severity === 'error' || severity === 'unseen')
    .map(({ check, message }) => `${check}: ${message}`)
}

function readLinksAndRoutes({ shell }: BoardNode): Promise<string> {
  return shell.run('ls /sys/class/net && ip -4 route show table all')
}
