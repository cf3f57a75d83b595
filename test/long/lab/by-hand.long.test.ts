// Types docs/by-hand.md into one shell, and checks what its text says about the output.
import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { shellCommand } from '../../../src/base/shell-command.ts'
import { attempt, run } from '../../../src/host/command.ts'
import { Lab } from '../../../src/learn/lab/lab.ts'
import { codeBlocks } from '../../support/docs/code-blocks.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import {
  eventually,
  expectPodsReachEachOther,
  expectState,
  outputOn,
  withLongWaits,
} from '../../support/lab/lab-under-test.ts'
import { labUser, USER_LIMIT } from '../../support/lab/lab-user.ts'
import { textOf } from '../../support/rules/source-tree.ts'

const BLOCKS = codeBlocks(textOf('docs/by-hand.md'), 'sh')
/** Lines of output that the page shows. */
const SAMPLES = codeBlocks(textOf('docs/by-hand.md'), 'text')
const POLL = { timeout: 240_000 }
/** This block only reads, and a reader types it some seconds after the new lease. */
const TABLES = BLOCKS.findIndex((block) => block.includes('bridge fdb'))

/** For each block of the page. */
const OUTPUTS = [
  /host1 +kernel/,
  /"Type":"vxlan".*10\.244\.3\.0-24.*VtepMAC.*TTL\(86400s\)/s,
  /"Lease" : 0/,
  /--bip=10\.244\.1\.1\/24 --mtu=1450.*"type": "flannel"/s,
  /10\.244\.1\.4\/24.* 1 received.*10\.244\.1\.2\n10\.244\.1\.3\n10\.244\.1\.4/s,
  /OK/,
  /via 10\.244\.9\.0.*10\.244\.9\.0 lladdr 02:.*09 dst 192\.168\.56\.19.*10\.244\.9\.0\/24.*192\.168\.56\.19/s,
  /^1$/m,
  /length 148: .*8472: OTV.*1422\(1450\).* 1 received/s,
  /192\.168\.56\.11 > 192\.168\.56\.1: ICMP echo request.*MASQUERADE/s,
  / 1 received/,
  /10\.244\.2\.0\/24 via 192\.168\.56\.12.*length 98: 10\.244\.1\.2 > 10\.244\.2\.2/s,
  /MTU=1500.*length 98: 10\.244\.1\.2 > .*MTU=1472.*8285: UDP, length 84/s,
]

async function typeLesson([program, ...words]) {
  const shell = spawn(program, words)
  onTestFinished(() => void shell.stdin.end())
  let output = ''
  let transcript = ''
  shell.stdout.on('data', (chunk) => {
    output += chunk
    transcript += chunk
  })
  const type = async (lines) => {
    output = ''
    shell.stdin.write(`${lines}\necho END OF BLOCK\n`)
    await expect.poll(() => output.includes('END OF BLOCK') || shell.exitCode !== null, POLL).toBe(true)
    expect(shell.exitCode, output).toBeNull()
    return output
  }
  await type(`exec 2>&1; set -e; export SHELLOPTS; shopt -s expand_aliases`)
  await type(shellCommand('alias', `flannelette=${shellCommand(...flannelette())}`))
  expect(BLOCKS).toHaveLength(OUTPUTS.length)
  for (const [index, block] of BLOCKS.entries()) {
    if (index === TABLES) await expect.poll(() => type(block), { timeout: 30_000 }).toMatch(OUTPUTS[index])
    else expect(await type(block)).toMatch(OUTPUTS[index])
  }
  shell.stdin.end()
  for (const line of SAMPLES.join('').split('\n')) expect(transcript).toContain(line.replace('… ', ''))
}

test('both languages have the same commands and output', () => {
  expect(codeBlocks(textOf('docs/by-hand.zh.md'), 'sh')).toEqual(BLOCKS)
  expect(codeBlocks(textOf('docs/by-hand.zh.md'), 'text')).toEqual(SAMPLES)
})

test('the lesson works as root, and the files of its hosts stay in the lab', async () => {
  onTestFinished(() => Lab.down())
  await typeLesson(['bash'])
  expect(existsSync('/var/lib/cni/networks/cbr0/10.244.1.2')).toBe(false)
})

test('the lesson works without root, and leaves nothing', { tags: ['user-namespaces'] }, async () => {
  const { command, leftovers } = labUser()
  await typeLesson(command(['bash']))
  await expect.poll(leftovers, POLL).toEqual([])
})

test('over IPv6 each host reaches etcd, and heal starts it again with its leases', async () => {
  const lab = await Lab.up({ name: 'etcd6', hosts: 2, pods: 0, family: 'ipv6', etcd: true })
  onTestFinished(() => lab.down())
  const listener = () => run(['ss', '-Hltnp', 'src', '127.0.0.1:2379'], { namespace: lab.namespace('host1') })
  process.kill(Number(/pid=(\d+)/.exec(await listener())![1]), 'SIGKILL')
  await expect.poll(listener, POLL).toBe('')
  await lab.heal()
  const list = flannelette(...'lab exec --name etcd6 host2 -- etcdctl get --prefix /coreos.com'.split(' '))
  const keys = async () => (await attempt(['env', 'ETCDCTL_ENDPOINTS=127.0.0.1:1', ...list])).stdout
  await expect.poll(keys, { timeout: 30_000 }).toContain('fd00:10:244:2::-64')
  await expect(lab.fault({ kind: 'vni', host: 'host2' })).rejects.toThrow('this lab has etcd')
})

test("pods follow their host into the Network of an article, after the lab's restart and after heal", async () => {
  const lab = withLongWaits(
    await Lab.up({ name: 'moved', hosts: 2, pods: 1, kernel: ['host1'], family: 'dual', etcd: true }),
  )
  onTestFinished(() => lab.down())
  const config = { Network: '172.17.0.0/16', EnableIPv6: true, IPv6Network: 'fd00:17::/48', Backend: { Type: 'vxlan' } }
  await outputOn(lab, 'host1', 'etcdctl', 'put', '/coreos.com/network/config', JSON.stringify(config))
  const restarted = await run(flannelette('lab', 'restart', 'host2', '--name', 'moved'), USER_LIMIT)
  expect(restarted).toContain('moved its pods from 10.244.2.0/24 to 172.17.')
  await lab.fault({ kind: 'crash', host: 'host1' })
  await outputOn(lab, 'host1', 'ip', 'link', 'delete', 'cni0') // as the daemon's remedy says
  await lab.heal()

  for (const { host, address, ipv6Address } of lab.pods) {
    expect(address).toMatch(/^172\.17\.\d+\.2$/)
    expect(ipv6Address).toMatch(/^fd00:17:/)
    await expectState(lab, host, 'ready', 60_000)
  }
  await eventually(() => expectPodsReachEachOther(lab, 1), 60_000)
  await eventually(() => expectPodsReachEachOther(lab, 1, 'ipv6'), 60_000)
})

test("lab exec shows a script's own config in /etc/cni beside flannel's", async () => {
  const lab = await Lab.up({ name: 'owncni', hosts: 1, pods: 0 })
  onTestFinished(() => lab.down())
  const list = flannelette(...'lab exec --name owncni host1 -- ls /etc/cni/net.d'.split(' '))
  await run(list, USER_LIMIT) // creates the mount point
  const script = 'mount -t tmpfs tmpfs /etc/cni; mkdir /etc/cni/net.d; echo {} >/etc/cni/net.d/20-own.conf; exec "$@"'
  const listed = await run(['unshare', '--mount', 'sh', '-ec', script, 'sh', ...list], USER_LIMIT)
  expect(listed).toBe('10-flannel.conflist\n20-own.conf\n')
})
