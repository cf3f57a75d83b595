// The program of the gate. The keeper starts it as its child, and it exits when the keeper does.
import type { Clock } from '../base/clock.ts'
import type { ToGate, ToKeeper } from '../model/state/keeper-messages.ts'
import { confine } from './confine.ts'
import { Gate } from './gate.ts'
import { KeeperLink } from './keeper-link.ts'

/** Node fires a longer timer at once. */
const MAX_TIMER_MS = 2 ** 31 - 1

/** The clock of the other programs reads /proc, which the sandbox hides. */
const CLOCK: Clock = {
  wallMs: () => Date.now(),
  bootMs: () => performance.now(),
  after(delayMs, fire) {
    const timer = setTimeout(fire, Math.min(delayMs, MAX_TIMER_MS))
    return { cancel: () => clearTimeout(timer) }
  },
}

function main(): void {
  process.title = 'flannelette-gate'
  const send = (message: ToKeeper): void => void process.send!(message)
  const keeper = new KeeperLink(send)
  try {
    confine()
  } catch (error) {
    keeper.log(`cannot put the gate into its sandbox: ${(error as Error).message}`)
    process.exitCode = 1
    return
  }

  let gate: Gate | undefined
  let lastFault = ''
  process.on('disconnect', () => process.exit())
  // A client repeats its call. If that ended the process, one client could keep the store away from all others.
  process.on('uncaughtException', ({ message, stack }) => {
    if (message !== lastFault) keeper.log(`a call has failed in the gate: ${stack}`)
    lastFault = message
  })
  process.on('message', (message: ToGate) => {
    if (message.type === 'response') keeper.receive(message.id, message.response)
    else if (message.type === 'roster') gate?.setRoster(message.roster)
    else if (gate !== undefined) gate.configure(message.settings)
    else {
      gate = new Gate(message.settings, keeper, CLOCK)
      void gate.run()
    }
  })
  send({ type: 'confined' })
}

main()
