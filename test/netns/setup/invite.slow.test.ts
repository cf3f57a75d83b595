// The life of a host, with real daemons on two hosts without systemd.
import { expect, test } from 'vitest'
import type { PrivateHost } from '../../support/host/private-host.ts'
import { expectPing, joinLineIn, statusOf, twoPrivateHosts } from '../../support/host/setup-steps.ts'

const PATIENCE = { interval: 1000 }

async function resultOf(host: PrivateHost, line: string) {
  const { exitCode, stdout, stderr } = await host.command(`${line} --json`)
  expect(exitCode, stderr).toBe(0)
  return JSON.parse(stdout)
}

test('a node changes to an invitation with its subnet, and is expelled', async () => {
  const [first, second] = await twoPrivateHosts()
  await first.sh('ip address add fd00::1/64 dev eth0 nodad')
  await second.sh('ip address add fd00::2/64 dev eth0 nodad')
  const init = await first.startNode('init')
  const joined = await second.startNode(joinLineIn(init.output.stdout).replace('192.0.2.1', 'http://[fd00::1]'))
  const subnets = [(await statusOf(first)).lease.subnet, (await statusOf(second)).lease.subnet]

  const invitation = await resultOf(first, `invite db1 --subnet ${subnets[1]}`)
  await joined.interrupt()
  await second.startNode(`join ${invitation.address} --token ${invitation.token}`)
  expect((await resultOf(first, 'token --disable --yes')).outcome).toBe('disabled')
  await init.interrupt()
  const again = await first.startNode('init')
  expect(again.output.stdout).toContain('flannelette invite NAME')
  await expectPing(second, first)
  const { nodes } = await resultOf(second, 'nodes')
  expect(nodes).toEqual(
    expect.arrayContaining([
      expect.objectContaining({ subnet: subnets[0], admitted: 'token', answers: true, isMember: true }),
      expect.objectContaining({ subnet: subnets[1], admitted: 'invitation', name: 'db1', isThisHost: true }),
    ]),
  )

  await resultOf(first, 'remove-node db1 --yes')
  await expect
    .poll(async () => (await second.command('status')).stdout, PATIENCE)
    .toMatch(/\(db1\) was removed|login of db1/)
  await expect.poll(async () => (await statusOf(first)).peers, PATIENCE).toEqual([])
  await expect(second.sh(`ping -c 2 -W 1 ${subnets[0]!.replace(/\/.*/, '')}`)).rejects.toThrow()
  await expect.poll(async () => (await statusOf(first)).offenders, PATIENCE).not.toEqual([])
  const { findings } = JSON.parse((await second.command('doctor --json')).stdout)
  const problems = findings.filter(({ severity }) => severity === 'error' || severity === 'warning')
  expect(JSON.stringify(problems)).toContain('was removed')
  expect(JSON.stringify(problems)).not.toMatch(/firewall|reconnects by itself/)
  expect((await second.command('join')).stderr).toMatch(/was removed.*flannelette token/s)
  expect((await second.command('leave --yes')).exitCode).toBe(0)
})
