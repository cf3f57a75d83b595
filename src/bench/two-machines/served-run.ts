// What the server does for a client that has proved the secret. It checks every value of a request before it uses it.
import { checkCount } from '../../base/check-count.ts'
import { FlanneletteError } from '../../base/errors.ts'
import type { JsonObject } from '../../base/json-object.ts'
import { type EndResponder, RESPONDERS, startResponder } from '../../learn/lab/responders.ts'
import { sampleBusyPercent, watchCpu } from '../machine.ts'
import { readOwnFacts } from './own-facts.ts'
import { type EndEcho, MIN_PATH_MTU_BYTES, startProbeEcho } from './path-mtu.ts'
import { type ControlEnds, TUNNEL_PORTS } from './protocol.ts'
import { ResidentLoad } from './resident-load.ts'
import { INNER_ENDS, type Tunnels, tunnelNamespace } from './tunnels.ts'

const INVALID_REQUEST = 'not a valid request'

export class ServedRun {
  readonly #tunnels: Tunnels
  readonly #ends: ControlEnds
  readonly #controlPort: number
  readonly #load: ResidentLoad
  readonly #readCpu = watchCpu()
  /** The paths take turns, so one responder of each kind is enough. */
  readonly #responders = new Map<string, EndResponder>()
  #echo: EndEcho | null = null

  constructor(tunnels: Tunnels, ends: ControlEnds, controlPort: number, signal: AbortSignal) {
    this.#load = new ResidentLoad(signal)
    this.#tunnels = tunnels
    this.#ends = ends
    this.#controlPort = controlPort
  }

  /** Resolves with the value of the response. @throws FlanneletteError */
  async handle({ verb, path, responder, linkMtuBytes }: JsonObject): Promise<unknown> {
    switch (verb) {
      case 'describe':
        await this.#load.prepare()
        return readOwnFacts(this.#ends, this.#controlPort)
      case 'busy':
        return sampleBusyPercent()
      case 'cpu':
        return this.#readCpu().machineSeconds
      case 'echo':
        return this.#startEcho(path)
      case 'end-echo':
        return this.#endEcho()
      case 'build':
        return this.#build(path, Number(linkMtuBytes))
      case 'start':
        return this.#start(path, responder)
      case 'stop':
        return this.#stop(keyOf(RESPONDERS, responder))
      default:
        throw new FlanneletteError('usage', INVALID_REQUEST)
    }
  }

  async end(): Promise<void> {
    await Promise.allSettled([this.#endEcho(), ...[...this.#responders.keys()].map((kind) => this.#stop(kind))])
    await this.#load.stop()
    await this.#tunnels.removeAll()
  }

  async #startEcho(path: unknown): Promise<void> {
    await this.#endEcho()
    this.#echo = await startProbeEcho(this.#ends, keyOf(TUNNEL_PORTS, path))
  }

  async #endEcho(): Promise<number | null> {
    const end = this.#echo
    this.#echo = null
    return end?.() ?? null
  }

  #build(path: unknown, linkMtuBytes: number): Promise<void> {
    checkCount('the MTU of the link', linkMtuBytes, MIN_PATH_MTU_BYTES, 65_535)
    return this.#tunnels.build(keyOf(TUNNEL_PORTS, path), this.#ends, linkMtuBytes)
  }

  async #start(path: unknown, responder: unknown): Promise<void> {
    const kind = keyOf(RESPONDERS, responder)
    const location =
      path === 'bare'
        ? { address: this.#ends.local, namespace: undefined }
        : { address: INNER_ENDS.server.address, namespace: tunnelNamespace(keyOf(TUNNEL_PORTS, path)) }
    await this.#stop(kind)
    const command = RESPONDERS[kind].argv(location.address)
    const started =
      command[0] === process.execPath ? this.#load.serve(location, command) : startResponder(kind, location)
    this.#responders.set(kind, await started)
  }

  async #stop(kind: string): Promise<string> {
    const end = this.#responders.get(kind)
    this.#responders.delete(kind)
    return end?.() ?? ''
  }
}

function keyOf<Key extends string>(table: Readonly<Record<Key, unknown>>, word: unknown): Key {
  if (typeof word === 'string' && Object.hasOwn(table, word)) return word as Key
  throw new FlanneletteError('usage', INVALID_REQUEST)
}
