// The ways that the map of a lab shows, without a browser: asks the server of `lab web` as the page does.
import { expect } from 'vitest'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import type { Journey } from '../../../src/tools/trace/journey/journey.ts'
import type { Network } from '../../../src/tools/web/path/network.ts'
import { type PacketLeg, type Trip, tripOfJourney, tripOfResult } from '../../../src/tools/web/path/trip.ts'
import type { Followed } from '../../../src/tools/why/hops/hop.ts'
import { recordingOf } from '../../../src/tools/why/hops/recording.ts'
import type { WhyResult } from '../../../src/tools/why/walk.ts'
import { answerOf, servingCommand } from '../web/served-page.ts'

export class LabMap {
  readonly #url: string
  /** Read once: a way takes only the names of its ends from it. */
  readonly #network: Network

  private constructor(url: string, network: Network) {
    this.#url = url
    this.#network = network
  }

  /** Call inside a test. The server has its own process, because it starts many programs, and a small one forks faster. */
  static async open(lab: Lab): Promise<LabMap> {
    const { url } = await servingCommand('lab', 'web', '--name', lab.name)
    return new LabMap(url, await ask(`${url}network`, {}))
  }

  /** `from` and `to` are addresses. */
  async askPing(from: string, to: string, sizeBytes: number): Promise<Pick<WhyResult, 'verdict'> & Pick<Trip, 'ways'>> {
    const answer = await ask<WhyResult>(`${this.#url}why`, { from, to, protocol: 'icmp', sizeBytes: String(sizeBytes) })
    return { verdict: answer.verdict, ways: tripOfResult(this.#network, answer).ways }
  }

  async waysOfJourney(journey: Journey): Promise<readonly PacketLeg[]> {
    const followed = await ask<Followed>(`${this.#url}way`, { recording: JSON.stringify(recordingOf(journey)) })
    return tripOfJourney(this.#network, journey, followed).ways
  }
}

async function ask<T>(url: string, query: Record<string, string>): Promise<T> {
  const answer = await answerOf(`${url}?${new URLSearchParams(query)}`)
  // The server sends a problem as a sentence.
  expect(answer, JSON.stringify(query)).toBeTypeOf('object')
  return answer as T
}
