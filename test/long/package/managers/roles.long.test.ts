// A hub without a pod, and two hosts with containers and names, all behind the same real firewall. The operator runs doctor once
// on each host, and types its rules.
import { cpSync, readdirSync } from 'node:fs'
import { expect, type TestContext, test } from 'vitest'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { NEW_MACHINE } from '../../../support/package/compose-site.ts'
import { MANAGER_ROOTS, Switch, startDocker } from '../../../support/package/container-host.ts'
import {
  BY_HAND,
  expectClosedService,
  expectNamedPeer,
  MANAGERS,
  ManagedHost,
  managerSteps,
} from '../../../support/package/managed-hosts.ts'
import { packageObstacle, packInto } from '../../../support/package/release.ts'
import { HOST_POLL, JOIN_LINE } from '../../../support/package/web-container.ts'

/** These folders have the packages of WireGuard for hosts that reach no mirror. */
const SERVICE_PACKAGES = {
  12: '/var/cache/flannelette-test/bookworm-services',
  13: '/var/cache/flannelette-test/trixie-services',
}

const FIREWALLS = ['ufw', 'firewalld', 'nftables'] as const
const HOSTS = [
  { debian: 13, engine: 'attach' },
  { debian: 12, engine: 'docker' },
  { debian: 13, engine: 'podman' },
] as const

async function bootHosts(context: TestContext, firewall: (typeof FIREWALLS)[number], lan: Switch) {
  const obstacle = packageObstacle(...[MANAGER_ROOTS, SERVICE_PACKAGES].flatMap(Object.values))
  if (obstacle !== null) context.skip(obstacle)
  const shared = temporaryDirectory()
  await packInto(shared)
  for (const [debian, folder] of Object.entries(SERVICE_PACKAGES)) {
    for (const file of readdirSync(folder).filter((name) => name.startsWith('wireguard-'))) {
      cpSync(`${folder}/${file}`, `${shared}/${debian}/${file}`)
    }
  }
  const booting = HOSTS.map(async ({ debian, engine }, index) => {
    const machine = await lan.boot(index + 1, MANAGER_ROOTS[debian], shared)
    await machine.run(`${NEW_MACHINE}\n${MANAGERS[firewall].start()}`)
    if (engine === 'docker') await startDocker(machine)
    await machine.run(`dpkg --install flannelette_*.deb ${debian}/*.deb`)
    return new ManagedHost(machine, index + 1, engine)
  })
  return (await Promise.all(booting)) as [ManagedHost, ManagedHost, ManagedHost]
}

test.for(FIREWALLS)('under %s, one round of remedies cures a hub and names', async (firewall, context) => {
  const lan = new Switch()
  lan.serveOutside()
  const all = await bootHosts(context, firewall, lan)
  const [hub, second, third] = all
  const onBoth = (step: (host: ManagedHost, peer: ManagedHost) => Promise<unknown>) =>
    Promise.all([step(second, third), step(third, second)])
  lan.isolate(2, 3)

  const join = JOIN_LINE.exec(await hub.follow(`flannelette init --backend wireguard ${BY_HAND}`))![0]
  await hub.machine.run('flannelette network set Backend.Hub=host1')
  for (const host of [second, third]) await host.follow(`${join} ${BY_HAND}`)
  await onBoth((host) => host.startWeb())
  const diagnoses = await Promise.all(all.map((host) => host.follow('flannelette doctor || true')))
  // The daemon's own rules precede the policy of ufw.
  if (firewall !== 'ufw') expect(diagnoses[0]).toContain('this host is the hub')
  await onBoth((host, peer) => expectNamedPeer(host, peer, 'after the remedies'))

  await Promise.all(all.map(({ machine }) => machine.run(MANAGERS[firewall].reload)))
  await onBoth((host, peer) => expectNamedPeer(host, peer, 'after the reload'))

  const connect = (port: number) => {
    const namespace = lan.connect(port)
    if (port !== hub.port) lan.isolate(port)
    return namespace
  }
  await Promise.all(all.map(({ machine, port }) => machine.reboot(() => connect(port))))
  await onBoth((host) => host.resumeWeb())
  await onBoth((host, peer) => expectNamedPeer(host, peer, 'after the reboot'))
  await expectClosedService(third, second)
  const fromLan = await hub.machine.attempt(`busybox timeout 3 busybox nc ${third.address} 9000 </dev/null`)
  expect(fromLan.exitCode).not.toBe(0)
  for (const { machine } of all) {
    await expect
      .poll(() => machine.run('flannelette doctor --peers --strict'), HOST_POLL)
      .toContain('nothing wrong found')
    expect(managerSteps(await machine.run('flannelette doctor'))).toEqual([])
  }
})
