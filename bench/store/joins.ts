// The time until all hosts have their logins, if they ask at once with one token. Each round has a new store.
import { fork } from 'node:child_process'
import { once, setMaxListeners } from 'node:events'
import { systemClock } from '../../src/base/clock.ts'
import { retrying } from '../../src/base/poll.ts'
import { admitterOfToken } from '../../src/setup/hosts/own-login.ts'
import { newKey } from '../../src/setup/logins/certificates.ts'
import { verifyJoin } from '../../src/setup/logins/redeem-token.ts'
import { provideJoinToken, readJoinAddress, requireGate } from '../../src/setup/members/provision.ts'
import type { SetupRequest } from '../../src/setup/node/host-setup.ts'
import { ROUNDS, summary } from '../rounds.ts'
import { withNewStore } from './new-store.ts'

const REQUEST = { clock: systemClock(), timeoutMs: 120_000, signal: new AbortController().signal } as SetupRequest

export async function measureJoins(hosts: number): Promise<void> {
  setMaxListeners(Infinity, REQUEST.signal)
  const seconds: number[] = []
  for (let round = 0; round < ROUNDS; round++) seconds.push(await withNewStore((store) => secondsToJoin(store, hosts)))
  console.log(`seconds until ${hosts} hosts have their logins: ${summary(seconds)}`)
}

async function secondsToJoin(directory: string, hosts: number): Promise<number> {
  const line = { address: readJoinAddress(directory), token: (await provideJoinToken(directory))!.text }
  const join = async (name: string): Promise<void> => {
    // All hosts share this process, so on a busy machine one may miss a deadline.
    const token = await retrying(REQUEST, REQUEST.timeoutMs, () => verifyJoin(line))
    const admitter = admitterOfToken(token, { request: REQUEST })
    await admitter.admit({ name, subnets: [], replaces: false }, newKey())
  }
  const keeper = fork(new URL('keeper.js', import.meta.url), [directory])
  const exited = once(keeper, 'exit')
  try {
    await retrying(REQUEST, REQUEST.timeoutMs, () => requireGate(directory))
    await join('first')
    const startMs = performance.now()
    await Promise.all(Array.from({ length: hosts }, (_, index) => join(`host${index}`)))
    return (performance.now() - startMs) / 1000
  } finally {
    keeper.disconnect()
    await exited
  }
}
