// The operations in which a disk dies, is copied or goes back in time, and the start during which the store stops.

import { expect } from 'vitest'
import { commandsOfSteps, printedSteps } from '../commands/remedy-steps.ts'
import { type OwnedHost, VPN } from './owned-host.ts'
import type { OwnedNetwork } from './owned-network.ts'

const WAIT = { timeout: 90_000, interval: 200 }

/** Types the command that a start has printed for a replacement, if it has printed one. Resolves with all output. */
export async function confirmReplacement(host: OwnedHost, printed: string, join = ''): Promise<string> {
  const advice = commandsOfSteps(printedSteps(printed)).find((command) => command.endsWith(' --same-host'))
  if (advice === undefined) return printed
  return printed + (await host.boot(advice.includes('--token') ? `${join} --same-host` : advice.replace(/^\S+ /, '')))
}

/** Resolves with what the commands have printed. */
export async function joinWithFreshDisk(host: OwnedHost, network: OwnedNetwork): Promise<string> {
  network.endLogin(host)
  await host.switchOff()
  await host.installSystem()
  const join = `join ${network.first.address} --token ${await network.tokenFor(host)}`
  const printed =
    host.invitedAs === null
      ? await confirmReplacement(host, await host.boot(join), join)
      : await host.boot(`${join} --same-host`)
  await network.checkProtection()
  return printed
}

/** Boots a copy of the disk on another machine, and lets it leave. The copy may refuse to start. */
export async function bootClone(host: OwnedHost, network: OwnedNetwork): Promise<void> {
  const { spare } = network
  const image = await takeImage(host, network)
  await network.checkAll()
  await spare.installSystem(image)
  spare.etcdVersion = host.etcdVersion
  spare.address = `${VPN}${10 + network.nextSerial()}`
  await spare.setLink('up')
  await spare.tryToBoot(host === network.first ? 'init' : 'join')
  await network.checkAll()
  await spare.command('leave --yes --force --delete-store')
  await spare.switchOff()
}

/** The host misses a removal. If it has the only member, the removed host is admitted again, and the nodes must say so. */
export async function bootOlderImage(host: OwnedHost, network: OwnedNetwork): Promise<void> {
  const { first } = network
  const serial = network.nextSerial()
  const removal = `remove-node guest${serial} --yes`
  const subnet = `10.244.${150 + serial}.0`
  const token = (await first.command(`invite guest${serial} --subnet ${subnet}/24 -q`)).trim()
  const image = await takeImage(host, network)
  await awaitSeenLeases(network)
  await first.command(removal)
  await awaitSeenLeases(network)
  await host.switchOff()
  await host.writeDisk(image)
  await host.boot()
  network.endTokens([token])
  if (await network.opens(network.shutOut.at(-1)!.pem)) {
    for (const node of network.nodes.slice(1)) {
      const codes = async () => (await node.status())?.conditions?.map(({ code }) => code)
      await expect.poll(codes, WAIT).toContain('store-went-back')
    }
    await first.command(removal)
  }
}

/** Freezes the members of the other hosts as soon as the starting daemon logs `event`. The start must end all the same. */
export async function bootWhileStoreStops(host: OwnedHost, event: string, network: OwnedNetwork): Promise<void> {
  await host.switchOff()
  const others = network.members.filter((member) => member !== host)
  const pids: number[] = others.map((member) => JSON.parse(member.read('/run/flannelette-etcd.foreground')).pid)
  const earlierLog = host.log.length
  const freeze = async (): Promise<void> => {
    await expect.poll(() => host.log.includes(`"event":"${event}`, earlierLog), { ...WAIT, interval: 2 }).toBe(true)
    for (const pid of pids) process.kill(pid, 'SIGSTOP')
  }
  const frozen = freeze()
  try {
    await Promise.all([frozen, host.boot('join --timeout 100s')])
    await network.checkPaths()
  } finally {
    await Promise.allSettled([frozen])
    for (const pid of pids) process.kill(pid, 'SIGCONT')
  }
}

async function takeImage(host: OwnedHost, network: OwnedNetwork): Promise<string> {
  const image = `${network.files}/image${network.nextSerial()}`
  await host.switchOff()
  await host.copyDisk(image)
  await host.boot()
  return image
}

async function awaitSeenLeases(network: OwnedNetwork): Promise<void> {
  const { length } = await network.leasedSubnets()
  for (const node of network.nodes) {
    await expect
      .poll(() => JSON.parse(node.read('/var/lib/flannelette/seen-leases.json')).Created, WAIT)
      .toHaveLength(length)
  }
}
