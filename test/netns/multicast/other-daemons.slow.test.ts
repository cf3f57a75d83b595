// The relay on a node of which it knows only the subnet file and the kernel's tables, as beside flanneld.
// @module-tag tun
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { expect, onTestFinished, test } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { startProgram, WAIT } from '../../support/multicast/relays.ts'

const namespace = 'other-daemon'
const shell = (line: string) => run(['sh', '-ec', line], { namespace })
const report = async () => JSON.parse(await run(flannelette('multicast', 'list', '--json'), { namespace }))

/** Resolves with a directory for the files of the node. */
async function makeEmptyNode() {
  await run(['ip', 'netns', 'add', namespace])
  const directory = mkdtempSync(`${tmpdir()}/flannelette-test-`)
  onTestFinished(async () => {
    rmSync(directory, { recursive: true })
    await run(['ip', 'netns', 'delete', namespace])
  })
  await shell('ip link add tunnel mtu 1450 up type veth peer name far; ip link set far up')
  return directory
}

async function startOnEmptyNode() {
  const directory = await makeEmptyNode()
  const relay = startProgram(namespace, flannelette('multicast', '--subnet-file', `${directory}/subnet.env`))
  await expect.poll(() => relay.text, WAIT).toContain('names no subnet')
  return { relay, write: (...lines: string[]) => writeFileSync(`${directory}/subnet.env`, `${lines.join('\n')}\n`) }
}

test('it waits for a subnet, takes its peers from the routes, and follows a new subnet', async () => {
  const { write } = await startOnEmptyNode()
  for (const octet of [1, 7]) {
    await shell(`ip -4 address flush dev tunnel; ip address add 172.30.${octet}.0/32 dev tunnel
      ip route replace 172.30.2.0/24 via 172.30.2.0 dev tunnel onlink`)
    expect((await report()).waiting).toMatch(/names no subnet|no device has 172.30.1.0/)
    write('FLANNEL_NETWORK=172.30.0.0/16', `FLANNEL_SUBNET=172.30.${octet}.1/24`, 'FLANNEL_MTU=1450')
    const peers = [{ subnet: '172.30.2.0/24', name: null, relay: 'silent' }]
    await expect.poll(report, WAIT).toMatchObject({ subnet: `172.30.${octet}.0/24`, peers, areAllPeersListed: true })
    expect(await shell('ss -Hlun sport = 8473')).toMatch(new RegExp(`^[^\n]* 172.30.${octet}.0:8473 [^\n]*\n$`))
  }
  await shell('ip route delete 172.30.2.0/24; ip route add 172.30.0.0/16 dev tunnel')
  await expect.poll(report, WAIT).toMatchObject({ peers: [], areAllPeersListed: false })
})

test.for([
  ['a flag', (path: string) => ({ variables: [], flags: ['-subnet-file=/overridden', '--subnet-file', path] })],
  ['a variable', (path: string) => ({ variables: [`FLANNELD_SUBNET_FILE=${path}`], flags: [] })],
] as const)('it finds the subnet file that flanneld has from %s', async ([, settingsFor]) => {
  const directory = await makeEmptyNode()
  const { variables, flags } = settingsFor(`${directory}/subnet.env`)
  await shell(`cp /bin/sh ${directory}/flanneld`)
  const standIn = [`${directory}/flanneld`, '-c', 'echo started; kill -STOP $$', ...flags]
  const flanneld = startProgram(namespace, ['env', ...variables, ...standIn])
  await expect.poll(() => flanneld.text, WAIT).toContain('started')
  const relay = startProgram(namespace, flannelette('multicast'))
  await expect.poll(() => relay.text, WAIT).toContain('names no subnet')
  expect(relay.text).toContain(`${directory}/subnet.env`)
})

test.for([
  ['has no IPv4', 'true', ['FLANNEL_IPV6_NETWORK=fd00::/48', 'FLANNEL_IPV6_SUBNET=fd00:0:0:1::1/64']],
  [
    'the backend of this network has none',
    'ip address add 192.0.2.1/24 dev tunnel; ip route add 10.0.2.0/24 via 192.0.2.2',
    ['FLANNEL_NETWORK=10.0.0.0/16', 'FLANNEL_SUBNET=10.0.1.1/24', 'FLANNEL_MTU=1450'],
  ],
  [
    'more than 4096 subnets',
    'ip address add 10.0.1.0/32 dev tunnel; ip route add 10.0.0.0/8 dev tunnel',
    ['FLANNEL_NETWORK=10.0.0.0/8', 'FLANNEL_SUBNET=10.0.1.1/24', 'FLANNEL_MTU=1450'],
  ],
] as const)('it exits with code 2 and says "%s"', async ([reason, setUp, lines]) => {
  const { relay, write } = await startOnEmptyNode()
  await shell(setUp)
  write(...lines)
  expect(await relay.ended).toBe(2)
  expect(relay.text).toContain(reason)
})
