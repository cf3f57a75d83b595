// Runs the trade of login-trade.ts as soon as the store is ready for it: as a unit that removes itself, or beside the daemon in
// the foreground.

import { delay, systemClock } from '../../base/clock.ts'
import { inOneLine } from '../../base/errors.ts'
import { mainProgram } from '../../base/own-program.ts'
import { hasSystemd } from '../../host/has-systemd.ts'
import { restoreFile } from '../changes/files.ts'
import { NodeOptions, type ReadUnitStart } from '../changes/node-options.ts'
import { exclusively, inBackground, SetupRecord } from '../changes/record.ts'
import { installUnit } from '../members/store-services.ts'
import type { HostSetup } from '../node/host-setup.ts'
import { Foreground } from '../services/foreground.ts'
import { LOGIN_SERVICE, NODE_SERVICE, type Service } from '../services/service.ts'
import { Systemd } from '../services/systemd.ts'
import { loginUnit, unitPath } from '../services/units.ts'
import { lacksOwnLogin, mayTrade, tradeLogin } from './login-trade.ts'

/** Each attempt is a login, which all members write to their disks. The pause doubles while the other hosts are not upgraded. */
const FIRST_PAUSE_MS = 1000
const LONGEST_PAUSE_MS = 30_000

interface Trader {
  readonly readUnitStart: ReadUnitStart
  readonly log: (sentence: string) => void
  readonly signal: AbortSignal
}

/** For `init` and `join`, before the node starts. A store that is not ready leaves the trade to `tradeLater`. */
export async function tradeNow({ options, record, request, services, isRepeated }: HostSetup): Promise<void> {
  if (!isRepeated || !lacksOwnLogin(options.run) || !(await mayTrade(options.run).catch(() => false))) return
  const isRunning = await services.isRunning(NODE_SERVICE)
  // The command that runs the daemon in the foreground does the trade.
  if (isRunning && services instanceof Foreground) return
  await tradeLogin(options, record, () =>
    isRunning ? new Systemd().reloadIfRunning(NODE_SERVICE) : Promise.resolve(),
  ).then(
    () => request.report.changed('gave this host a login of its own'),
    (error: unknown) => request.report.note(`this host keeps the shared login for now: ${inOneLine(error)}`),
  )
}

/** For `init` and `join`, after the node has started. */
export async function tradeLater(setup: HostSetup): Promise<void> {
  const { services, options, request } = setup
  if (!lacksOwnLogin(options.run)) return
  if (!(services instanceof Foreground)) return setup.start(loginService(), () => loginUnit(loginService()))
  const { readUnitStart, report } = request
  const restart = ({ start }: NodeOptions) => services.restart(NODE_SERVICE, { variables: start.variables })
  services.accompany(NODE_SERVICE, (signal) => tradeWhenReady({ readUnitStart, log: report.note, signal }, restart))
}

/** The program of the unit. */
export async function runLoginService(trader: Trader): Promise<void> {
  const systemd = new Systemd()
  await tradeWhenReady(trader, () => systemd.reloadIfRunning(NODE_SERVICE))
  if (trader.signal.aborted) return
  await inBackground(async () =>
    SetupRecord.read()?.undoTargets([LOGIN_SERVICE, unitPath(LOGIN_SERVICE)], async (change) => {
      if (change.kind === 'enabled') await systemd.disable(LOGIN_SERVICE)
      if (change.kind === 'file') restoreFile(change)
    }),
  )
  await systemd.reload()
}

/** For the package: starts the installed version's unit on a node with the shared login. */
export function upgradeLoginService(readUnitStart: ReadUnitStart): Promise<void> {
  return exclusively(async () => {
    const record = SetupRecord.read()
    if (record?.kind.manager !== 'systemd' || record.kind.role === 'external' || !hasSystemd()) return
    if (!record.has('node') || !lacksOwnLogin(new NodeOptions(readUnitStart).run)) return
    await installUnit(record, LOGIN_SERVICE, loginUnit(loginService()))
    const systemd = new Systemd()
    await systemd.stop(LOGIN_SERVICE)
    await systemd.start({ name: LOGIN_SERVICE })
  })
}

function loginService(): Service {
  const argv = [process.execPath, mainProgram(), 'keep-store', '--own-login']
  return { name: LOGIN_SERVICE, argv, variables: {}, user: null }
}

async function tradeWhenReady(trader: Trader, useOptions: (options: NodeOptions) => Promise<void>): Promise<void> {
  const { readUnitStart, log, signal } = trader
  const trade = async (): Promise<void> => {
    const record = SetupRecord.read()
    const options = new NodeOptions(readUnitStart)
    if (record === null || !lacksOwnLogin(options.run)) return
    await tradeLogin(options, record, () => useOptions(options))
    log('gave this host a login of its own')
  }
  let lastFailure = ''
  for (let pauseMs = FIRST_PAUSE_MS; !signal.aborted; pauseMs = Math.min(pauseMs * 2, LONGEST_PAUSE_MS)) {
    try {
      const { run } = new NodeOptions(readUnitStart)
      if (!lacksOwnLogin(run)) return
      if (await mayTrade(run)) return await inBackground(trade)
    } catch (error) {
      const failure = `this host keeps the shared login for now: ${inOneLine(error)}`
      if (failure !== lastFailure) log(failure)
      lastFailure = failure
    }
    await delay(systemClock(), pauseMs, signal)
  }
}
