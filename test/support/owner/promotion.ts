// A node takes the place of a lost first host, which may return. The owner types what is printed.
import { expect } from 'vitest'
import { joinLineIn } from '../host/setup-steps.ts'
import { outputOf } from './lost-first-host.ts'
import type { OwnedHost } from './owned-host.ts'
import type { OwnedNetwork } from './owned-network.ts'
import type { Operation } from './plan.ts'

const WAIT = { timeout: 90_000, interval: 500 }
const PROMOTE = 'init --same-host'
const JOIN_ADVICE = /get a token there with flannelette (.*?);.*? with: flannelette (join .*?--same-host)/

export async function promote(
  { survivor, returns, cutAfter }: Extract<Operation, { kind: 'promote' }>,
  network: OwnedNetwork,
): Promise<void> {
  const lost = network.first
  const survivors = network.nodes.filter((host) => host !== lost)
  const successor = survivors[survivor]!
  const other = survivors.find((host) => host !== successor)!
  const config = successor.config()
  await lost.switchOff()
  await lost.setLink('down')
  await expect.poll(() => outputOf(successor, 'status'), WAIT).toContain(`flannelette ${PROMOTE}`)
  if (other.isMember) {
    expect(await successor.tryToBoot(PROMOTE)).toContain('systemctl stop flannelette-etcd')
    for (const host of survivors.filter(({ isMember }) => isMember)) await host.stopMember()
  }
  if (cutAfter !== null) await successor.cutPowerDuring(PROMOTE, cutAfter)
  await successor.boot(PROMOTE)
  network.first = successor
  for (const host of network.hosts) host.isMember = host === successor
  network.revoked.push(network.token)
  await network.checkPaths()
  expect(await other.tryToBoot(PROMOTE)).toContain(`flannelette join ${successor.address}`)

  if (returns === 'never') {
    await successor.command(`remove-node ${lost.subnet} --yes`)
    lost.isNode = false
  }
  if (returns === 'early') await bringBack(lost)
  await joinAsAdvised(other, successor)
  if (returns === 'late') await bringBack(lost)
  if (returns !== 'never') {
    expect(await outputOf(successor, 'doctor')).not.toMatch(JOIN_ADVICE)
    await joinAsAdvised(lost, successor)
    expect(await lost.machine.sh('ss -Hltn')).not.toContain(':2479')
  }
  expect(successor.config()).toBe(config)
  expect((await network.leasedSubnets()).sort()).toEqual(network.nodes.map(({ subnet }) => subnet).sort())
  const { nodes } = JSON.parse(await successor.command('nodes --json'))
  for (const { invitation, subnet } of network.nodes.filter((host) => host.invitation !== null)) {
    expect(nodes).toContainEqual(expect.objectContaining({ name: invitation!.name, subnet, admitted: 'invitation' }))
  }
}

/** Without systemd, `init` starts no daemon while its store has no quorum. */
async function bringBack(host: OwnedHost): Promise<void> {
  await host.setLink('up')
  const { Members } = JSON.parse(host.knownMembers())
  if (Members.length === 1) await host.boot('init')
}

async function joinAsAdvised(host: OwnedHost, first: OwnedHost): Promise<void> {
  const diagnosis = await outputOf(host, 'doctor')
  expect(diagnosis).toMatch(JOIN_ADVICE)
  const [, getToken, join] = JOIN_ADVICE.exec(diagnosis)!
  const token = joinLineIn(await first.command(getToken!))
    .split(' ')
    .at(-1)!
  await host.boot(join!.replace('TOKEN', token))
}
