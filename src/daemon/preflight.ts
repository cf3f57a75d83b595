// What a start with given flags would meet: its store, its network config on this host, and its TCP ports. For `--preflight`.
// The store is only read.

import { once } from 'node:events'
import { createServer } from 'node:net'
import { FlanneletteError } from '../base/errors.ts'
import { IP_FAMILIES } from '../base/ip-family.ts'
import { silentLog } from '../base/log.ts'
import { type Remedy, sh, step } from '../base/remedy.ts'
import { withPort } from '../base/text.ts'
import type { BackendConfig } from '../config/backend-config.ts'
import { BACKENDS, type BackendType } from '../config/backend-rows.ts'
import { decodeBackend } from '../config/decode-backend.ts'
import { parseNetworkConfig } from '../config/network-config.ts'
import type { RunOptions } from '../config/options.ts'
import { attempt, isInstalled } from '../host/command.ts'
import { isNetworkAdmin } from '../host/process.ts'
import type { HostChoice, StartFacts } from '../model/status/start-facts.ts'
import { chooseDataplane, KERNEL_PROBES } from './backend/open-backend.ts'
import { changesRunningNode, checkStart, decodeOnHost } from './check-start.ts'
import { openStore } from './daemon.ts'
import { listenersOf } from './observe/probe-server.ts'
import { withStore } from './with-store.ts'

/** The flags of the next start. */
export interface StartRequest {
  readonly options: RunOptions
  /** Where they come from, as the end of "a start with …". */
  readonly origin: string
  /** The network config. Default: that in the store. */
  readonly rawConfig?: string
}

/** @param daemon the pid of a running daemon, which leaves its ports to its successor */
export async function readStartFacts(request: StartRequest, daemon: number | null): Promise<StartFacts> {
  const { options, origin } = request
  const obstacles = await takenListeners(options, daemon)
  const namesInterface = options.ifaces.length + options.ifaceRegexes.length > 0 || options.ifaceCanReach !== undefined
  let network: StartFacts['network'] = null
  let underlay: HostChoice | null = null
  let usesNftables = false
  let forwarder: StartFacts['forwarder'] = null
  try {
    const rawConfig = request.rawConfig ?? (await readStoredConfig(options))
    const config = parseNetworkConfig(rawConfig)
    usesNftables = config.enableNftables
    const families = IP_FAMILIES.filter((family) => config[family] !== null)
    const { type, port, ipv6Port } = await readBackend(rawConfig, options)
    network = { type, port, families, ...(ipv6Port === undefined ? {} : { ipv6Port }) }
    const isChange = changesRunningNode(rawConfig, options, daemon)
    // Doctor's own checks cover what the default dataplane and driver need.
    const triesBackend = options.dataplane === 'kernel' || options.userspace.driver === 'raw'
    underlay = await checkStart(rawConfig, { options, openStore, isChange, triesBackend })
    forwarder = await chooseForwarder(type, options)
  } catch (error) {
    if (!(error instanceof FlanneletteError)) throw error
    obstacles.unshift({ message: error.message, remedy: error.remedy })
  }
  const { program } = options.wireguard
  const dataplane = options.isDataplaneSet ? options.dataplane : 'auto'
  const wireguard = { dataplane, program, hasProgram: isInstalled(program), hasWg: isInstalled('wg') }
  const appendsForwardRules = options.iptablesForwardRules && isInstalled('iptables') && !usesNftables
  return {
    origin,
    obstacles,
    network,
    underlay,
    namesInterface,
    wireguard,
    appendsForwardRules,
    usesNftables,
    forwarder,
  }
}

/** As {@link readStartFacts}, with the daemon's own flags. Resolves with `null` unless the store holds a changed config. */
export async function readRestartFacts(options: RunOptions, daemon: number): Promise<StartFacts | null> {
  // The daemon's status reports a store that cannot be read.
  const rawConfig = await readStoredConfig(options).catch(() => null)
  if (rawConfig === null || !changesRunningNode(rawConfig, options, daemon)) return null
  return readStartFacts({ options, origin: 'the flags of the running daemon', rawConfig }, daemon)
}

async function chooseForwarder(type: BackendType, options: RunOptions): Promise<'kernel' | 'userspace' | null> {
  if (BACKENDS[type].engine === null || !isNetworkAdmin()) return null
  const { dataplane, isDataplaneSet } = options
  const chosen = await chooseDataplane({ type }, { ...KERNEL_PROBES, dataplane, isDataplaneSet, log: silentLog })
  return chosen.dataplane
}

/** Resolves with the backend that a start would take from this config. @throws FlanneletteError `config-invalid` */
export async function readBackend(rawConfig: string, options: RunOptions): Promise<BackendConfig> {
  const config = parseNetworkConfig(rawConfig)
  if (config.backend !== null) return decodeBackend(config)
  return (await withStore(options, (store) => decodeOnHost(rawConfig, options, store))).backend
}

/** @throws FlanneletteError of the store */
export function readStoredConfig(options: RunOptions): Promise<string> {
  return withStore(options, async (store) => {
    await store.readAssignment?.()
    return store.readNetworkConfig()
  })
}

/** Listens for a moment on each TCP address that the daemon would serve. */
async function takenListeners(
  { healthzIp, healthzPort, metricsAddress, webListen }: RunOptions,
  daemon: number | null,
) {
  const health = healthzPort === 0 ? null : { host: healthzIp, port: healthzPort }
  const obstacles: { message: string; remedy: Remedy }[] = []
  for (const { host, port } of [...listenersOf(health, metricsAddress ?? null), ...(webListen ? [webListen] : [])]) {
    const server = createServer().listen({ host, port })
    try {
      await once(server, 'listening')
      await once(server.close(), 'close')
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code === 'EADDRINUSE' && daemon !== null && !(await isHeldByOther(port, daemon))) continue
      const message = `cannot listen on TCP ${withPort(host, port)} (${code})`
      obstacles.push({
        message,
        remedy: step(
          'Choose a different address, or find the program that holds the port.',
          sh`ss -ltnp sport = ${`:${port}`}`,
        ),
      })
    }
  }
  return obstacles
}

/** False also where the holders of the TCP port cannot be seen: without `ss`, or without root. */
async function isHeldByOther(port: number, daemon: number): Promise<boolean> {
  if (!isInstalled('ss')) return false
  const { stdout } = await attempt(['ss', '-Hltnp', 'sport', '=', `:${port}`])
  return stdout.includes('pid=') && !stdout.includes(`pid=${daemon},`)
}
