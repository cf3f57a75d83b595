// Carries out an operation of the plan with the commands of the manual.

import { setTimeout as pause } from 'node:timers/promises'
import { expect } from 'vitest'
import { STORE_DIRECTORY, storePaths } from '../../../src/setup/etcd/layout.ts'
import {
  bootClone,
  bootOlderImage,
  bootWhileStoreStops,
  confirmReplacement,
  joinWithFreshDisk,
} from './disk-operations.ts'
import { replaceStore, restoreBesideMembers } from './lost-first-host.ts'
import { type OwnedHost, VPN } from './owned-host.ts'
import { createNetwork, type OwnedNetwork } from './owned-network.ts'
import type { Operation } from './plan.ts'
import { promote, promoteDuringSplit } from './promotion.ts'

/** Longer than the interval at which a keeper checks its address, milliseconds. */
const LINK_GONE_MS = 6000

export async function initNetwork(network: OwnedNetwork): Promise<void> {
  const { first } = network
  await first.boot('init --iface vpn0 --network 10.244.0.0/16')
  first.isNode = true
  first.isMember = true
}

export async function threeNodes(flags: string): Promise<OwnedNetwork> {
  const network = await createNetwork()
  const { first } = network
  await first.boot(`init --iface vpn0 ${flags}`)
  first.isNode = true
  first.isMember = true
  for (const host of [1, 2] as const) await perform({ kind: 'join', host, at: 0 }, network)
  await network.checkAll()
  return network
}

export async function perform(operation: Operation, network: OwnedNetwork): Promise<void> {
  const { first, hosts } = network
  const host = 'host' in operation ? hosts[operation.host]! : first
  switch (operation.kind) {
    case 'invite':
      return invite(host, hosts[operation.at]!, network)
    case 'join':
      return join(host, hosts[operation.at]!, await network.token())
    case 'remove':
      return remove(host, network)
    case 'leave':
      return leave(host, network)
    case 'add-member':
      return addMember(host, network)
    case 'upgrade':
      host.etcdVersion = '3.5'
      return reboot(host, network)
    case 'reboot':
      return reboot(host, network)
    case 'set':
      return setConfig(operation.assignment, network)
    case 'move':
      return move(host, operation.reboots, network)
    case 'late-link':
      return bootWithLateLink(host, network)
    case 'link-gone':
      // The link keeps its address, and loses its route.
      await host.machine.sh('ip link set vpn0 down')
      await sendToPeers(host, network)
      await host.setLink('down')
      return bringLinkBack(host, network)
    case 'fresh-disk':
      return replaceDisk(host, network)
    case 'clone':
      return bootClone(host, network)
    case 'older-image':
      return bootOlderImage(host, network)
    case 'store-stops':
      return bootWhileStoreStops(host, operation.after, network)
    case 'reload':
      return host.reload()
    case 'replace-token':
      return replaceToken(network)
    case 'token-expires':
      return network.endTokens([(await first.command('token --ttl 3s -q')).trim()])
    case 'backup':
      network.backups.push(`${network.files}/backup${network.backups.length}`)
      network.loginsInBackups.push(network.nodes.map(({ login }) => login))
      await first.command(`backup ${network.backups.at(-1)}`)
      return
    case 'restore':
      return restore(operation, network)
    case 'new-store':
      return replaceStore(operation, network)
    case 'promote':
      if (operation.addsMembers) await addAllMembers(network)
      return promote(operation, network)
    case 'split':
      if (operation.addsMembers) await addAllMembers(network)
      await promoteDuringSplit(operation, network)
      return restoreLostMembers(network)
    case 'restore-beside-members':
      return restoreBesideMembers(network)
  }
}

async function invite(host: OwnedHost, at: OwnedHost, network: OwnedNetwork): Promise<void> {
  host.invitedAs ??= `guest${network.nextSerial()}`
  const subnet = host.subnet === null ? '' : ` --subnet ${host.subnet}`
  await join(host, at, (await network.first.command(`invite ${host.invitedAs}${subnet} -q`)).trim())
}

async function join(host: OwnedHost, at: OwnedHost, token: string): Promise<void> {
  await host.switchOff()
  await host.boot(`join ${at.address} --token ${token}`)
  host.isNode = true
}

/** The host still runs when the others have dropped it. */
async function remove(host: OwnedHost, network: OwnedNetwork): Promise<void> {
  const { first } = network
  await first.command(`remove-node ${host.invitedAs ?? `host${host.number}`} --yes`)
  await expect.poll(() => network.opens(host.login), { message: 'the certificate is refused' }).toBe(false)
  const subnetsOfPeers = async () => (await first.status())?.peers.map(({ subnet }) => subnet)
  await expect.poll(subnetsOfPeers, { timeout: 90_000 }).not.toContain(host.subnet)
  expect(await host.reaches((await first.status())!.node!.overlayAddress)).toBe(false)
  network.endLogin(host)
  await forget(host)
}

async function leave(host: OwnedHost, network: OwnedNetwork): Promise<void> {
  network.endLogin(host)
  await host.command('leave --yes')
  expect(await network.leasedSubnets()).not.toContain(host.subnet)
  await forget(host)
}

async function forget(host: OwnedHost): Promise<void> {
  host.isNode = false
  host.isMember = false
  host.invitedAs = null
  host.subnet = null
  await host.switchOff()
  await host.installSystem()
}

async function addMember(host: OwnedHost, network: OwnedNetwork): Promise<void> {
  if (network.members.every(({ etcdVersion }) => etcdVersion === '3.5')) host.etcdVersion = '3.5'
  const folder = `${network.files}/member${network.nextSerial()}`
  await network.first.command(`add-member ${host.address} ${folder}`)
  await host.switchOff()
  await host.boot(`join --member ${folder}`)
  host.isMember = true
}

async function addAllMembers(network: OwnedNetwork): Promise<void> {
  for (const host of network.nodes.filter(({ isMember }) => !isMember)) {
    await addMember(host, network)
    await network.checkAll()
  }
}

/** The old store still lists the member that a promotion has ended. */
async function restoreLostMembers(network: OwnedNetwork): Promise<void> {
  for (const host of network.members.filter(({ hasStore }) => !hasStore)) await addMember(host, network)
}

async function replaceDisk(host: OwnedHost, network: OwnedNetwork): Promise<void> {
  const printed = await joinWithFreshDisk(host, network)
  if (!host.isMember) return
  expect(printed).toContain(`flannelette add-member ${host.address} `)
  await addMember(host, network)
}

async function reboot(host: OwnedHost, network: OwnedNetwork): Promise<void> {
  await host.switchOff()
  await network.checkPaths()
  await host.boot()
}

async function setConfig(assignment: string, network: OwnedNetwork): Promise<void> {
  network.backend = /^Backend\.Type=(\w+)/.exec(assignment)?.[1] ?? network.backend
  if (network.backend !== 'wireguard') for (const host of network.hosts) host.mustEncrypt = false
  await network.first.command(`network set ${assignment} --yes --force`)
}

async function replaceToken(network: OwnedNetwork): Promise<void> {
  await network.first.command('token --replace')
  network.endTokens()
}

async function move(host: OwnedHost, reboots: boolean, network: OwnedNetwork): Promise<void> {
  if (reboots) await host.switchOff()
  host.address = `${VPN}${10 + network.nextSerial()}`
  await host.setLink('up')
  if (reboots) await host.boot()
}

async function bootWithLateLink(host: OwnedHost, network: OwnedNetwork): Promise<void> {
  await host.switchOff()
  await host.setLink('down')
  const earlierLog = host.log.length
  const afterChoiceOfUnderlay = async (): Promise<void> => {
    await expect.poll(() => host.log.slice(earlierLog), { timeout: 90_000 }).toContain('"event":"underlay-')
    await bringLinkBack(host, network)
  }
  await Promise.all([host.boot(), afterChoiceOfUnderlay()])
}

/** Lets a tunnel outside the VPN show. */
async function sendToPeers(host: OwnedHost, network: OwnedNetwork): Promise<void> {
  await Promise.all(network.nodes.map(({ subnet }) => host.reaches(subnet!.split('/')[0]!)))
}

async function bringLinkBack(host: OwnedHost, network: OwnedNetwork): Promise<void> {
  await pause(LINK_GONE_MS)
  await sendToPeers(host, network)
  await network.checkProtection()
  await host.setLink('up')
}

async function restore(
  { backup, loss, off }: Extract<Operation, { kind: 'restore' }>,
  network: OwnedNetwork,
): Promise<void> {
  const { first, members } = network
  const stopped = network.nodes.filter((host) => host.isMember || off.some((number) => number === host.number))
  await Promise.all(stopped.map((host) => host.switchOff()))
  for (const member of members.slice(1)) {
    await member.machine.sh(`rm -r ${STORE_DIRECTORY}`)
    member.isMember = false
  }
  if (loss === 'disk') await first.installSystem()
  else if (loss === 'store') await first.machine.sh(`rm -r ${STORE_DIRECTORY}`)
  else await first.machine.sh(`truncate -s 9000 ${storePaths(STORE_DIRECTORY).data}/member/snap/db`)

  const printed = await first.boot(`init --restore ${network.backups[backup]} --yes`)
  await confirmReplacement(first, printed)
  network.endTokens()
  if (loss === 'disk') await removeAgain(printed, network)
  for (const host of network.nodes.slice(1)) {
    if (!network.loginsInBackups[backup]!.includes(host.login)) await join(host, first, await network.tokenFor(host))
    else if (!host.isOn) await host.boot()
  }
  await network.awaitConfig(network.nodes)
  const subnets = network.nodes.map(({ subnet }) => subnet)
  expect(subnets, 'no lease is left over').toEqual(expect.arrayContaining(await network.leasedSubnets()))
  if ((await first.status())?.lease?.backendType !== network.backend) {
    await setConfig(`Backend.Type=${network.backend}`, network)
  }
}

/** A new disk cannot know of the removals since the backup, and the restore must say so. */
async function removeAgain(printed: string, network: OwnedNetwork): Promise<void> {
  for (const { pem, subnet } of network.shutOut) {
    const isGone = subnet !== null && network.nodes.every((host) => host.subnet !== subnet)
    if (!isGone || !(await network.opens(pem))) continue
    expect(printed).toContain('remove-node')
    await network.first.command(`remove-node ${subnet} --yes`)
  }
}
