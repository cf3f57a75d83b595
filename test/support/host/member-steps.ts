// Steps that the tests of a store with several hosts share.
import { expect, onTestFinished } from 'vitest'
import { STORE_DIRECTORY } from '../../../src/setup/etcd/layout.ts'
import { ip, ownNamespace } from './own-namespace.ts'
import { PrivateHost, type Started } from './private-host.ts'

export const PATIENCE = { timeout: 120_000, interval: 1000 }
export const ETCDCTL = `. ${STORE_DIRECTORY}/etcdctl.env && etcdctl --command-timeout 20s --dial-timeout 20s`

/** Hosts with 192.0.2.1 and the following addresses, on one bridge. */
export async function hostsOnBridge(count: number): Promise<PrivateHost[]> {
  const bridge = ownNamespace()
  ip('-n', bridge, 'link', 'add', 'lan', 'up', 'type', 'bridge')
  const hosts: PrivateHost[] = []
  for (let last = 1; last <= count; last++) {
    const namespace = ownNamespace()
    const peer = ['peer', 'name', 'eth0', 'netns', namespace]
    ip('-n', bridge, 'link', 'add', `port${last}`, 'up', 'master', 'lan', 'type', 'veth', ...peer)
    ip('-n', namespace, 'address', 'add', `192.0.2.${last}/24`, 'dev', 'eth0')
    for (const name of ['lo', 'eth0']) ip('-n', namespace, 'link', 'set', name, 'up')
    await expect.poll(() => ip('-n', namespace, 'link', 'show', 'eth0')).toContain('state UP')
    hosts.push(await PrivateHost.inNamespace(namespace))
  }
  return hosts
}

export async function move(host: PrivateHost, address: string): Promise<void> {
  await host.sh(`ip -4 address flush dev eth0; ip address add ${address}/24 dev eth0`)
}

/** Resolves with the addresses in each member's name and URLs, and whether it is a learner. */
export async function membersAt(first: PrivateHost): Promise<string[]> {
  const list = await first.sh(`${ETCDCTL} member list 2>&1 || true`)
  const lines = list.trim().split('\n')
  return lines.map((line) => [...new Set(line.match(/192\.0\.2\.\d+|true$/g))].join(' ')).sort()
}

export async function knownTo(host: PrivateHost): Promise<string[]> {
  return JSON.parse(await host.sh('cat /var/lib/flannelette/store-members.json || echo {}')).Members ?? []
}

export const urls = (...lasts: number[]): string[] => lasts.map((last) => `https://192.0.2.${last}:2479`)

export async function expectSuccess(host: PrivateHost, line: string): Promise<string> {
  const { exitCode, stdout, stderr } = await host.command(line)
  expect(exitCode, stderr).toBe(0)
  return stdout + stderr
}

export function printOnFailure(commands: readonly Started[]): void {
  onTestFinished(({ task }) => {
    if (task.result?.state === 'fail') for (const { output } of commands) console.error(output.stderr.slice(-2500))
  })
}
