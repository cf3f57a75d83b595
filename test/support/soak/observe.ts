// Observes the hosts of a soak from outside: their files, status, processes and pings, and the leases in etcd.
import { readdirSync, readFileSync } from 'node:fs'
import type { DaemonStatus } from '../../../src/model/status/daemon-status.ts'
import type { HostView, Observation, ProcessUsage } from './checks.ts'
import type { Absence } from './plan.ts'
import { processesIn, type SoakHost } from './soak-host.ts'
import type { SoakNetwork } from './soak-network.ts'

/** Leaves out a host that is absent, unless it is only cut off from the store. */
export async function observe(network: SoakNetwork, absence: Absence | null): Promise<Observation> {
  const absent = absence === null ? null : network.host(absence.host)
  const hosts = network.hosts.filter((host) => host !== absent || absence?.kind === 'partitioned')
  const statements = await Promise.all(hosts.map(async (host) => statementOf(await host.status())))
  for (const host of hosts) await host.followSubnetFile()
  const ready = hosts.filter((host, index) => host !== absent && statements[index]?.isReady)
  const views = hosts.map(async (host, index): Promise<HostView> => {
    return {
      name: host.name,
      address: host.address,
      isCutOff: host === absent,
      subnet: host.readSubnetFile()?.subnet ?? null,
      says: statements[index]!,
      processes: (await processesIn(host.namespace)).flatMap((pid) => usageOf(pid) ?? []),
      unreached: ready.includes(host) ? await unreachedFrom(host, ready) : [],
    }
  })
  return { hosts: await Promise.all(views), leases: await network.store.leases() }
}

function statementOf(status: DaemonStatus | null): HostView['says'] {
  if (status === null) return null
  return {
    state: status.state,
    subnet: status.lease?.subnet ?? null,
    isReady: status.health?.ready === true,
    reachesStore: status.store.reachable,
    conditions: (status.conditions ?? []).map(({ code }) => code),
  }
}

async function unreachedFrom(host: SoakHost, ready: readonly SoakHost[]): Promise<string[]> {
  const peers = ready.filter((peer) => peer !== host)
  const pings = peers.map(async ({ name, pod }) => (pod !== null && (await host.podReaches(pod.address)) ? [] : [name]))
  const outside = host.isPodMasqueraded().then((isAnswered) => (isAnswered ? [] : ['the gateway']))
  return (await Promise.all([...pings, outside])).flat()
}

/** Returns `null` for a process that has ended since it was listed. */
function usageOf(pid: number): ProcessUsage | null {
  try {
    const status = readFileSync(`/proc/${pid}/status`, 'utf8')
    const [, name, kib] = /^Name:\s*(\S+).*^RssAnon:\s*(\d+)/ms.exec(status) ?? []
    if (name === undefined) return null
    return { pid, name, memoryMib: Math.round(Number(kib) / 1024), descriptors: readdirSync(`/proc/${pid}/fd`).length }
  } catch (error) {
    if (['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return null
    throw error
  }
}
