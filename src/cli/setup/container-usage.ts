// Tells the operator how to start a container on this node, and how others reach it.

import { terminalOf } from '../../base/terminal.ts'
import { paragraph } from '../../base/wrap.ts'
import { ENGINE_NETWORK, recordedEngine } from '../../host/container-engine.ts'
import { nameServerOf } from '../../names/name-plan.ts'
import { askNameReport } from '../../names/name-report.ts'
import { askNodeView } from '../../tools/node/node-view.ts'

/** Resolves with no text on a node without the network of an engine. */
export async function containerUsage(stateDirectory: string): Promise<string> {
  const engine = recordedEngine(stateDirectory)
  if (engine === null) return ''
  const names = await askNameReport()
  let sentence = names === null ? 'Start a container' : 'Start a container, which all hosts reach as NAME.any.internal'
  let dns = ''
  if (names?.whyNotDiverted) {
    const { status } = await askNodeView(stateDirectory)
    dns = ` --dns ${(status && nameServerOf(status)?.address) ?? 'ADDRESS'}`
    sentence += `. To look up such names, it needs --dns, because ${names.whyNotDiverted}`
  }
  const command = `${engine.program} run -d --name NAME --network ${ENGINE_NETWORK}${dns} IMAGE`
  return `${paragraph(`${sentence}:`, terminalOf(process.stdout))}\n  ${command}\n\n`
}
