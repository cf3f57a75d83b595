// `trace --connections --for-page`: writes the overview as one line of JSON each second, for the server of a node's page.

import { json } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'
import { ConnectionReport } from '../../tools/connections/connection-report.ts'
import { ConnectionOverview } from '../../tools/connections/overview.ts'
import type { PageNode } from '../../web/server/follow-connections.ts'
import type { NodeOverview } from '../../web/source.ts'
import { interruption } from '../interruption.ts'
import { openConnectionSource } from './connection-sources.ts'
import type { TraceFlags } from './trace-input.ts'
import { printOut } from './trace-outputs.ts'
import { flanneldNetwork, networkToTrace } from './traced-network.ts'

const UPDATE_MS = 1000

/** Runs until a signal, or until the server closes the output. @throws FlanneletteError */
export async function writePageOverviews(defaults: TraceFlags): Promise<void> {
  const node = (await json(process.stdin)) as PageNode
  const flags = 'stateDir' in node ? { ...defaults, stateDir: node.stateDir } : defaults
  const signal = interruption()
  const overview = new ConnectionOverview()
  const network = 'stateDir' in node ? await networkToTrace(flags) : await flanneldNetwork(new Map(node.flanneldFlags))
  let notice: string | null = null
  const warn = (sentence: string) => {
    notice = sentence
  }
  const source = await openConnectionSource({ network, expression: '', flags, table: overview.table, signal, warn })
  const report = new ConnectionReport(network, source.names)
  const write = async (): Promise<void> => {
    while (!signal.aborted) {
      const line: NodeOverview = { ...report.liveOverview(overview), notice }
      await printOut(`${JSON.stringify(line)}\n`, signal)
      await pause(UPDATE_MS, undefined, { ref: false })
    }
  }
  await Promise.race([source.ended, write()])
}
