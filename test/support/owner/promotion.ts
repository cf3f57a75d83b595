// A node takes the place of a lost first host, which may return, or of one that it merely cannot reach. The owner types what is printed.
import { expect, vi } from 'vitest'
import { outputOf } from './lost-first-host.ts'
import { checkNoSilentOutage, diagnose } from './outages.ts'
import type { OwnedHost } from './owned-host.ts'
import type { OwnedNetwork } from './owned-network.ts'
import type { Operation } from './plan.ts'

const WAIT = { timeout: 90_000, interval: 500 }
const PROMOTE = 'init --same-host'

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
  if (cutAfter !== null) await successor.cutPowerDuring(`${PROMOTE} --yes`, cutAfter)
  await successor.boot(`${PROMOTE} --yes`)
  network.first = successor
  for (const host of network.hosts) host.isMember = host === successor
  network.endTokens()
  await network.checkPaths()
  expect(await other.tryToBoot(PROMOTE)).toContain(`flannelette join ${successor.address}`)
  const awaitedAdvice = `flannelette remove-node ${lost.address}`
  for (const line of ['status', 'doctor'])
    await expect.poll(() => outputOf(successor, line), WAIT).toContain(awaitedAdvice)

  if (returns === 'never') {
    await successor.command(`remove-node ${lost.subnet} --yes`)
    lost.isNode = false
  }
  if (returns === 'early') await bringBack(lost)
  await joinAsAdvised(other, successor, network)
  if (returns === 'late') await bringBack(lost)
  if (returns !== 'never') {
    await joinAsAdvised(lost, successor, network)
    expect(await lost.machine.sh('ss -Hltn')).not.toContain(':2479')
  }
  expect(successor.config()).toBe(config)
  await checkLeases(network)
}

export async function promoteDuringSplit(
  { survivor, keeps }: Extract<Operation, { kind: 'split' }>,
  network: OwnedNetwork,
): Promise<void> {
  const previous = network.first
  const others = network.nodes.filter((host) => host !== previous)
  const promoted = others[survivor]!
  const third = others.find((host) => host !== promoted)!
  const losesQuorum = promoted.isMember && network.members.length === 2
  promoted.setCutOff(true)
  await expect.poll(() => outputOf(promoted, 'status'), WAIT).toContain(`flannelette ${PROMOTE}`)
  expect(await promoted.boot(`${PROMOTE} --yes`)).toContain('reaches no other node')
  promoted.setCutOff(false)

  if (keeps === 'old' && !losesQuorum) {
    const members = network.members.filter((host) => host !== promoted)
    await joinAsAdvised(promoted, previous, network, members)
    expect(promoted.hasStore).toBe(false)
  } else {
    for (const host of [third, previous]) await joinAsAdvised(host, promoted, network)
    network.first = promoted
    for (const host of network.hosts) host.isMember = host === promoted
    network.endTokens()
  }
  await checkLeases(network)
}

/** Each node has its subnet, and an invited one its name. */
async function checkLeases(network: OwnedNetwork): Promise<void> {
  expect((await network.leasedSubnets()).sort()).toEqual(network.nodes.map(({ subnet }) => subnet).sort())
  const { nodes } = JSON.parse(await network.first.command('nodes --json'))
  for (const { invitedAs, number, subnet } of network.nodes) {
    const admitted = invitedAs === null ? 'token' : 'invitation'
    expect(nodes).toContainEqual(expect.objectContaining({ name: invitedAs ?? `host${number}`, subnet, admitted }))
  }
}

/** Without systemd, `init` starts no daemon while its store has no quorum. */
async function bringBack(host: OwnedHost): Promise<void> {
  await host.setLink('up')
  const { Members } = JSON.parse(host.knownMembers())
  if (Members.length === 1) await host.boot('init')
}

/**
 * The owner reads `doctor` on the host that is to join, and types the command that leads to the store of `first`. It may name any
 * of that store's `members`.
 */
async function joinAsAdvised(
  host: OwnedHost,
  first: OwnedHost,
  network: OwnedNetwork,
  members: readonly OwnedHost[] = [first],
): Promise<void> {
  await host.beforeStep()
  await checkNoSilentOutage(network)
  const addresses = members.map(({ address }) => address).join('|')
  const command = new RegExp(`(?<=flannelette )join (${addresses}):2479 --token TOKEN --same-host`)
  const join = await vi.waitFor(async () => {
    const advice = await diagnose(host)
    expect(advice).toEqual({ exitCode: 1, text: expect.stringMatching(command) })
    return command.exec(advice.text)![0]
  }, WAIT)
  const token = (await first.command('token -q')).trim()
  await host.boot(join.replace('TOKEN', token))
}
