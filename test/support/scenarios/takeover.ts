// Two nodes, of which the first is replaced by successors while the second pings it.
import { expect } from 'vitest'
import { ip } from '../host/own-namespace.ts'
import {
  CONFIG,
  daemonArguments,
  RunningDaemon,
  runDaemons,
  startDaemon,
  twoHosts,
  writeConfig,
} from '../lab/daemon-under-test.ts'
import { FULL_RATE, SteadyPing } from '../lab/steady-ping.ts'
import { signalAtLine } from './self-signal.ts'

/** Both nodes run with these flags, and with these keys in the network config. Call inside a test. */
export async function pingedNode(flags: readonly string[] = [], config: object = {}) {
  const [host, peer] = twoHosts()
  writeConfig(host.store, { ...CONFIG, ...config })
  for (const [index, { namespace }] of [host, peer].entries()) {
    ip('-n', namespace, 'address', 'add', `2001:db8::${index + 1}/64`, 'dev', 'eth0', 'nodad')
  }
  const [first] = await runDaemons([host, peer], flags)
  const { device, overlayAddress, overlayIpv6 } = first!.status!.node!
  if (device === '') ip('-n', host.namespace, 'address', 'add', overlayAddress, 'dev', 'lo') // in place of a pod
  const addresses = [...new Set([overlayAddress, overlayIpv6 ?? overlayAddress])]
  const pings = addresses.map((address) => new SteadyPing(peer.namespace, address, 56, FULL_RATE))
  const nextAnswers = () => Promise.all(pings.map((ping) => ping.nextAnswer()))
  await nextAnswers()
  return {
    host,
    peer,
    first: first!,
    ping: pings[0]!,
    successor: (...more: string[]) => startDaemon(host, [...flags, '--take-over', ...more]),
    /** A successor that sends itself the signal when it logs the event. */
    successorUntil: (event: string, signal: NodeJS.Signals) => {
      const preload = signalAtLine(`"event":"${event}"`, signal)
      return new RunningDaemon(host, daemonArguments(host, [...flags, '--take-over']).toSpliced(1, 0, preload))
    },
    /** Ends the pings; resolves with the numbers of the lost ones. */
    lost: async () => {
      await nextAnswers()
      return (await Promise.all(pings.map((ping) => ping.end()))).flatMap(({ lost }) => lost)
    },
  }
}

/** Waits until `next` is the node's daemon and `running` has ended well. Resolves with `next`. */
export async function replace(running: RunningDaemon, next: RunningDaemon): Promise<RunningDaemon> {
  await next.logged('took-over')
  expect(await running.exited(), running.output).toBe(0)
  return next
}

/** Waits until a successor has failed; resolves with its message. */
export async function refusalOf(successor: RunningDaemon): Promise<string> {
  await expect(successor.logged('took-over')).rejects.toThrow()
  expect(await successor.exited()).toBe(1)
  return successor.messages.join('\n')
}
