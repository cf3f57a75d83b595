// The first disk is lost without a backup, or with one that is older than the members. The owner types what is printed.

import { randomBytes } from 'node:crypto'
import { expect } from 'vitest'
import { FIRST_HOST } from '../../../src/base/remedy.ts'
import { configChanges } from '../../../src/config/config-changes.ts'
import { printedSteps } from '../commands/remedy-steps.ts'
import { joinLineIn } from '../host/setup-steps.ts'
import { type OwnedHost, VPN } from './owned-host.ts'
import type { OwnedNetwork } from './owned-network.ts'
import type { Operation } from './plan.ts'

const WAIT = { timeout: 90_000, interval: 500 }
/** Interface, pod network, subnet and encryption may each cause one. */
const MAX_REFUSALS = 4

async function loseFirstDisk({ first }: OwnedNetwork): Promise<void> {
  await first.switchOff()
  await first.installSystem()
}

export async function replaceStore(
  { moves, takesSubnet, forgetsFlags }: Omit<Extract<Operation, { kind: 'new-store' }>, 'kind'>,
  network: OwnedNetwork,
): Promise<void> {
  const { first } = network
  const survivors = network.nodes.slice(1)
  const config = first.config()
  await loseFirstDisk(network)
  if (moves) {
    first.address = `${VPN}${10 + network.nextSerial()}`
    await first.setLink('up')
  }
  const [witness] = survivors
  const flags = forgetsFlags && witness ? [] : ['--iface vpn0']
  // A first host of an earlier release had a random subnet, so a node may have the one that a new first host gets.
  if (takesSubnet && witness) flags.push(`--subnet ${witness.subnet}`)
  await first.boot(['init', ...flags].join(' '))
  network.endTokens()
  for (const host of survivors) {
    const advice = moves ? 'flannelette init --same-host' : '--token TOKEN --same-host'
    await expect.poll(() => outputOf(host, 'doctor'), WAIT).toContain(advice)
    await joinNewStore(host, network)
    host.isMember = false
  }
  if (witness === undefined) {
    network.backend = 'vxlan'
    return
  }
  const changedKeys = () => configChanges(config, first.config()).filter(({ key }) => key !== 'Backend.PSK')
  await expect.poll(changedKeys, WAIT).toEqual([])
}

async function joinNewStore(host: OwnedHost, network: OwnedNetwork): Promise<void> {
  const { first } = network
  const refusals: string[] = []
  while (refusals.length <= MAX_REFUSALS) {
    const printed = await host.tryToBoot(`${joinLineIn(await first.command('token'))} --same-host`)
    for (const step of printedSteps(printed)) {
      // A step that needs an address is optional, such as adding a member again.
      if (step.host === FIRST_HOST && !step.command!.includes('ADDRESS')) await typeOnFirstHost(step.command!, first)
    }
    if (printed.includes('running in the foreground')) return
    expect(refusals, 'the advice leads on').not.toContain(printed)
    refusals.push(printed)
  }
  throw new Error(refusals.join(''))
}

/** Fills in what an owner knows, and answers each question with yes. */
async function typeOnFirstHost(commands: string, first: OwnedHost): Promise<void> {
  for (const command of commands.split(' && ')) {
    const line = command
      .replace(/^.*flannelette /, '')
      .replace('--iface NAME', '--iface vpn0')
      .replace('PSK=-', `PSK=${randomBytes(32).toString('base64')}`)
    if (line.startsWith('init')) {
      await first.switchOff()
      await first.boot(line)
    } else {
      await first.command(`${line} --yes`)
    }
  }
}

/** Both other hosts have become members after the last backup. */
export async function restoreBesideMembers(network: OwnedNetwork): Promise<void> {
  await loseFirstDisk(network)
  const refusal = await network.first.tryToBoot(`init --restore ${network.backups.at(-1)} --yes`)
  const [, address] = /Run this command on (\S+) instead/.exec(refusal) ?? []
  const member = network.members.find((host) => host.address === address)
  expect(member, refusal).toBeDefined()
  await restoreOnMember(member!, network)
}

/** Makes the member the first host, and the previous first host a plain node. */
export async function restoreOnMember(member: OwnedHost, network: OwnedNetwork): Promise<void> {
  const previous = network.first
  const printed = await member.command(`init --restore ${network.backups.at(-1)} --yes`)
  network.first = member
  previous.isMember = false
  await previous.boot(`${joinLineIn(printed)} --same-host`)
}

export async function outputOf(host: OwnedHost, line: string): Promise<string> {
  const { stdout, stderr } = await host.machine.command(line)
  return (stdout + stderr).replace(/\s+/g, ' ')
}
