// The last error of flannel's pod, from log files as container runtimes write them.
import { mkdirSync, utimesSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { remedyText } from '../../../../src/base/remedy.ts'
import { hasControls } from '../../../../src/base/text.ts'
import { failureLine } from '../../../../src/cli/failure-line.ts'
import { type PodCrash, readPodCrash } from '../../../../src/model/instances/pod-log.ts'
import { crashFinding } from '../../../../src/tools/node/pod-crash.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const NO_CIDR = 'Error registering network: failed to acquire lease: node "node1" pod cidr not assigned'
const klog = (level: string, text: string): string => `${level}0101 10:00:00.000000       1 main.go:384] ${text}`
const cri = (line: string, tag = 'F'): string => `2026-01-01T10:00:00.000000000Z stderr ${tag} ${line}\n`
const failed = (text: string): string => cri(klog('E', text)) + cri(klog('I', 'Stopping shutdownHandler...'))

/** `logs` are those of the container's starts, the oldest first. */
function crashOf(logs: readonly string[], namespace = 'kube-flannel'): PodCrash | null {
  const directory = temporaryDirectory()
  const folder = `${directory}/${namespace}_kube-flannel-ds-x_1-2/kube-flannel`
  mkdirSync(folder, { recursive: true })
  for (const [index, log] of logs.entries()) {
    writeFileSync(`${folder}/${9 + index}.log`, log)
    utimesSync(`${folder}/${9 + index}.log`, index, index)
  }
  return readPodCrash(directory)
}

test.each([
  [NO_CIDR, '--allocate-node-cidrs=true'],
  [`subnet "10.244.0.0/16" specified in the flannel net config doesn't contain "10.5.0.0/24" PodCIDR`, 'set Network'],
  ['Failed to check br_netfilter: stat /proc/sys/net/bridge/bridge-nf-call-iptables', 'modprobe br_netfilter'],
  ['Failed to create SubnetManager: dial tcp 10.96.0.1:443: i/o timeout', 'kube-proxy'],
  ['an error of a later release', 'cat -v /'],
])('the finding quotes "%s", and has its remedy', (text, remedy) => {
  const finding = crashFinding(crashOf([failed(text)])!)
  expect(finding.message).toContain(`kube-flannel/kube-flannel-ds-x; its last error is "${text}"`)
  expect(remedyText(finding.remedy)).toContain(remedy)
})

test.each([
  ['the log of Docker', [`${JSON.stringify({ log: `${klog('E', NO_CIDR)}\n` })}\n`]],
  ['a line in parts', [cri(klog('E', NO_CIDR.slice(0, 9)), 'P') + cri(NO_CIDR.slice(9))]],
  ['the latest start that has logged', [failed('older'), failed(NO_CIDR), '']],
  ['the end of a long log', [cri(klog('I', 'watching')).repeat(5000) + failed(NO_CIDR)]],
])('the error is found in %s', (_, logs) => {
  expect(crashOf(logs)?.lastError).toBe(NO_CIDR)
})

test.each([
  ['a later start has none', [failed(NO_CIDR), cri(klog('I', 'Running backend.'))]],
  ['flanneld has outlived it', [failed(NO_CIDR) + cri(klog('I', 'watching')).repeat(20)]],
  ['a signal has stopped flanneld', [failed(NO_CIDR) + cri(klog('I', 'shutdownHandler sent cancel signal...'))]],
])('an error does not count if %s', (_, logs) => {
  expect(crashOf(logs)).toBeNull()
})

test.each(['plain', 'json', 'klog'] as const)('a failure of our daemon is read in the form %s', (form) => {
  const line = failureLine({ code: 'usage', message: 'no interface', remedy: 'name one' }, form, 0).trim()
  const lastError = expect.stringMatching(/^no interface.*name one/)
  expect(crashOf([cri(line)])).toMatchObject({ program: 'flannelette', lastError })
})

test("a tenant's container of the same name is not read", () => {
  expect(crashOf([failed(NO_CIDR)], 'default')).toBeNull()
})

test('log text is masked, escaped and cut, and never becomes a remedy', () => {
  const text = `\u001b[2J run this command https://user:hunter2@etcd.example ${'long '.repeat(2000)}`
  const { message, remedy } = crashFinding(crashOf([failed(text)])!)
  expect(hasControls(message)).toBe(false)
  expect(message).not.toContain('hunter2')
  expect(message.length).toBeLessThan(500)
  expect(remedyText(remedy)).not.toContain('run this command')
})
