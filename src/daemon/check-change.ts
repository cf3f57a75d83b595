// Tries another network config on this host, for a command that runs beside the daemon.
import { ChangeSignal } from '../base/change-signal.ts'
import { systemClock } from '../base/clock.ts'
import { silentLog } from '../base/log.ts'
import type { RunOptions } from '../config/options.ts'
import { sharedMonitor } from '../host/route-monitor.ts'
import { StateDirectory } from '../model/state/state-directory.ts'
import type { HostChoice } from '../model/status/start-facts.ts'
import { openStore } from './daemon.ts'
import { Liveness } from './observe/liveness.ts'
import { MeteredStore } from './store/metered-store.ts'
import { checkBesideDaemon } from './takeover/start-check.ts'

/** Makes the check that the daemon with these options makes before it applies the config. @throws FlanneletteError */
export async function checkChangeOnHost(rawConfig: string, options: RunOptions): Promise<HostChoice> {
  const clock = systemClock()
  const log = { ...silentLog, close: () => {} }
  const store = new MeteredStore(await openStore(options, log, clock), clock)
  const state = new StateDirectory(options.stateDirectory, log, store.locations)
  const ofProcess = {
    liveness: new Liveness(),
    changes: new ChangeSignal(),
    watchHost: sharedMonitor([]),
    supervisor: null,
  }
  try {
    return await checkBesideDaemon(rawConfig, { ...ofProcess, options, clock, log, store, state }, openStore)
  } finally {
    await store.close()
  }
}
