// What each event of a soak does. An event resolves when its fault has ended.
import { setTimeout as delay } from 'node:timers/promises'
import { vi } from 'vitest'
import { SerialQueue } from '../../../src/base/serial-queue.ts'
import { type Absence, EVENT_LANES, type EventKind, MEMBER_COUNT, type SoakEvent } from './plan.ts'
import type { SoakHost } from './soak-host.ts'
import type { SoakNetwork } from './soak-network.ts'

const TAKEOVER_LIMIT_MS = 180_000

interface Scene {
  readonly network: SoakNetwork
  readonly host: SoakHost
  readonly event: SoakEvent
  /** Resolves after the duration of the event. */
  readonly wait: () => Promise<void>
  /** Runs an action after the events that affect the host's daemon. */
  readonly inDaemonLane: (action: () => Promise<void>) => Promise<void>
}

/** Begins an absence, and resolves with the function that ends it. */
type Leave = (host: SoakHost, network: SoakNetwork) => Promise<() => void | Promise<void>>

export const LEAVE: Record<Absence['kind'], Leave> = {
  async stopped({ service }) {
    await service.stop('SIGTERM')
    return () => service.start()
  },
  async frozen({ service }) {
    service.signal('SIGSTOP')
    return () => service.signal('SIGCONT')
  },
  async partitioned({ addressRange }, { store }) {
    await store.setPartition(addressRange, true)
    return () => store.setPartition(addressRange, false)
  },
  async 'powered-off'(host, { device }) {
    await host.powerOff(device)
    return () => host.service.start()
  },
}

function briefly(kind: Absence['kind']) {
  return async ({ host, network, wait }: Scene) => {
    const comeBack = await LEAVE[kind](host, network)
    await wait()
    await comeBack()
  }
}

const ACTIONS: Record<EventKind, (scene: Scene) => Promise<unknown>> = {
  kill: ({ host }) => restart(host, 'SIGKILL'),
  stop: briefly('stopped'),
  freeze: briefly('frozen'),
  reboot: briefly('powered-off'),
  partition: briefly('partitioned'),
  async takeover({ host }) {
    host.service.takeOver()
    await awaitOneDaemon(host)
  },
  async 'interrupted-takeover'({ host, event }) {
    const [predecessor] = host.service.daemons
    const successor = host.service.takeOver()
    await delay(event.seconds * 200)
    const victim = event.variant % 2 === 0 ? predecessor : successor
    victim?.kill('SIGKILL')
    await awaitOneDaemon(host)
  },
  async 'lost-state'({ host }) {
    await host.service.stop('SIGKILL')
    host.deleteState()
    host.service.start()
  },
  async 'new-address'({ host, network, event, wait, inDaemonLane }) {
    if (event.variant % 2 === 0) return host.changeAddress()
    await inDaemonLane(async () => {
      await host.powerOff(network.device)
      await host.changeAddress()
      await wait()
      host.service.start()
    })
  },
  'deleted-device': ({ host, network }) => host.deleteDevice(network.device),
  'deleted-routes': ({ host }) => host.deleteRoutes(),
  'deleted-rules': ({ host }) => host.exec('nft', 'flush ruleset'),
  async 'deleted-lease'({ host, network: { store } }) {
    for (const [subnet, address] of await store.leases()) {
      if (address === host.address) await store.deleteLease(subnet)
    }
  },
  'member-killed': (scene) => killMembers(scene, 1),
  'quorum-lost': (scene) => killMembers(scene, 2 + (scene.event.variant % 2)),
  async 'member-frozen'({ network, event, wait }) {
    const member = network.store.members[event.target - 1]!
    // The checks report a member that has ended.
    if (member.crash === null) member.freeze()
    await wait()
    if (member.crash === null) member.thaw()
  },
  async 'changed-config'({ network, host, event, inDaemonLane }) {
    await network.changeConfig(event.variant % 2 === 0 ? 'backend' : 'firewall')
    await inDaemonLane(() => restart(host, 'SIGTERM'))
  },
}

export async function restart({ service }: SoakHost, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
  await service.stop(signal)
  service.start()
}

async function awaitOneDaemon({ name, service }: SoakHost): Promise<void> {
  const check = () => {
    if (service.daemons.length > 1) throw new Error(`${name} still has two daemons after a takeover`)
  }
  await vi.waitFor(check, { timeout: TAKEOVER_LIMIT_MS, interval: 200 })
}

async function killMembers({ network, event, wait }: Scene, count: number): Promise<void> {
  const { members } = network.store
  const victims = Array.from({ length: count }, (_, index) => members[(event.target - 1 + index) % MEMBER_COUNT]!)
  for (const member of victims) await member.end()
  await wait()
  for (const member of victims) member.run()
}

/** Begins each event at its time, or after the earlier events of its lane. Resolves when all have ended. */
export async function playEvents(
  network: SoakNetwork,
  events: readonly SoakEvent[],
  onDue: (event: SoakEvent) => void,
): Promise<void> {
  const queues = new Map<string, SerialQueue>()
  const inLane = (name: string, action: () => Promise<unknown>) => {
    if (!queues.has(name)) queues.set(name, new SerialQueue())
    return queues.get(name)!.run(async () => void (await action()))
  }
  const play = async (event: SoakEvent) => {
    await delay(event.atSeconds * 1000)
    onDue(event)
    const lane = EVENT_LANES[event.kind]
    const scene: Scene = {
      network,
      event,
      host: network.host(event.target),
      wait: () => delay(event.seconds * 1000),
      inDaemonLane: (action) => inLane(`daemon ${event.target}`, action),
    }
    const isShared = lane === 'store' || lane === 'config'
    await inLane(isShared ? lane : `${lane} ${event.target}`, () => ACTIONS[event.kind](scene))
  }
  // An event that went on after a failure would start processes behind the end of the test.
  const results = await Promise.allSettled(events.map(play))
  for (const result of results) if (result.status === 'rejected') throw result.reason
}
