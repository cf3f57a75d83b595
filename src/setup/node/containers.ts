// Makes a node ready for containers: the network of an engine, the names, and what Podman needs after a boot. Only an engine
// that the operator has named can fail the command.

import { existsSync } from 'node:fs'
import { inOneLine, messageAndRemedy } from '../../base/errors.ts'
import { mainProgram } from '../../base/own-program.ts'
import { type Remedy, sh, step, steps } from '../../base/remedy.ts'
import { formatSpan } from '../../base/text.ts'
import { removeDockerNetwork, setUpDockerNetwork } from '../../cni/containers/docker-network.ts'
import { chooseEngine, readDockerState, readEngineFacts } from '../../cni/containers/engine-choice.ts'
import { removePodmanNetwork, setUpPodmanNetwork } from '../../cni/containers/podman-network.ts'
import { type ContainerEngine, DOCKER, hasNetwork, PODMAN, recordedEngine } from '../../host/container-engine.ts'
import type { SetupChoices } from '../../model/state/setup-choices.ts'
import { NAMES_DIRECTORY, NAMES_UNIT } from '../../names/name-files.ts'
import { askNameReport } from '../../names/name-report.ts'
import { forgetNames } from '../changes/names-removal.ts'
import type { Report } from '../changes/report.ts'
import { undoChange } from '../changes/undo.ts'
import { Foreground } from '../services/foreground.ts'
import { NODE_SERVICE } from '../services/service.ts'
import { Systemd } from '../services/systemd.ts'
import { namesUnit, unitPath } from '../services/units.ts'
import { awaitAuxiliary } from './readiness.ts'
import type { SetupRun } from './setup-run.ts'

/** Starts Podman's containers with `--restart always` after a boot. */
const PODMAN_RESTART = 'podman-restart'

const NETWORKS = {
  docker: { engine: DOCKER, setUp: setUpDockerNetwork, remove: removeDockerNetwork },
  podman: { engine: PODMAN, setUp: setUpPodmanNetwork, remove: removePodmanNetwork },
} as const

/** Creates the network, or brings it up to date. Resolves with its engine; `null` if the node has no network to look after. */
export async function provideNetwork(setup: SetupRun): Promise<ContainerEngine | null> {
  const { report, signal, engine: flag = 'auto' } = setup.request
  const { stateDirectory } = setup.options.run
  const engine = await findEngine(setup)
  if (engine === null) return null
  if (flag !== 'auto') await removeUnaskedNetwork(engine, stateDirectory, report, setup.previousChoices?.engine)
  const { setUp, remove } = NETWORKS[engine.program]
  const isNew = !hasNetwork(engine, stateDirectory)
  const removeNew = async (): Promise<void> => {
    for (const line of (await remove(stateDirectory)).changes) report.changed(line)
  }
  if (isNew) setup.onUndo(removeNew)
  try {
    if (flag === 'auto' && engine === DOCKER && (await readDockerState()) !== 'running') {
      throw new Error('Docker does not run')
    }
    for (const line of (await setUp(setup.options.run)).changes) report.changed(line)
    return engine
  } catch (error) {
    if (flag !== 'auto' || signal.aborted) throw error
    // The record of a network that was not created would keep the other engine from getting it.
    if (isNew) await removeNew().catch(() => {})
    const what = isNew
      ? `this node has no ${engine.name} network and no names`
      : `cannot check the ${engine.name} network`
    const { message, remedy } = messageAndRemedy(error)
    report.warn(steps(`${what}: ${message}`, remedy, setUpLater(engine, 'When the cause is gone')))
    return isNew ? null : engine
  }
}

async function findEngine({ choices, options, request, isRepeated }: SetupRun): Promise<ContainerEngine | null> {
  if (choices.engine === 'none') return null
  if (choices.engine !== 'auto') return NETWORKS[choices.engine].engine
  const recorded = recordedEngine(options.run.stateDirectory)
  if (recorded !== null) return recorded
  const choice = chooseEngine(await readEngineFacts())
  if (choice.engine === null && !isRepeated) {
    const later = choice.candidates.map((engine) => setUpLater(engine, `To use ${engine.name} later`))
    request.report.note(steps(`created no network for containers, because ${choice.why}`, ...later))
  }
  return choice.engine
}

function setUpLater({ program }: ContainerEngine, condition: string): Remedy {
  return step(`${condition}, set up the network and the names.`, sh`flannelette ${`${program}-network`}`)
}

/**
 * A network that `init` or `join` has chosen by itself gives way to the engine that the operator names.
 * @throws FlanneletteError `device-busy` if containers use it
 */
export async function removeUnaskedNetwork(
  wanted: ContainerEngine,
  stateDirectory: string,
  report: Pick<Report, 'changed'>,
  choice: SetupChoices['engine'] | undefined,
): Promise<void> {
  const present = recordedEngine(stateDirectory)
  if (choice !== 'auto' || present === null || present === wanted) return
  const { changes, failure } = await NETWORKS[present.program].remove(stateDirectory)
  for (const line of changes) report.changed(line)
  if (failure !== null) throw failure
}

/** Starts what the containers of the engine need. A service that fails is a warning. */
export async function startContainerServices(setup: SetupRun, engine: ContainerEngine): Promise<void> {
  const { services, request } = setup
  const warning = (consequence: string) => (error: unknown) => {
    request.signal.throwIfAborted()
    request.report.warn(`${consequence}: ${inOneLine(error)}`)
  }
  if (engine === PODMAN && services instanceof Systemd && (await services.knows(PODMAN_RESTART))) {
    await setup.enable(PODMAN_RESTART).catch(warning("Podman's containers will not start after a boot"))
  }
  await startNames(setup).catch(warning('containers have no names'))
}

async function startNames(setup: SetupRun): Promise<void> {
  const { services, request } = setup
  const { report, timeoutMs } = request
  // The command that has run the node so far is about to stop its names.
  if (services instanceof Foreground && services.isChild(NODE_SERVICE)) await services.stop(NAMES_UNIT)
  // Names that were started by hand have the same port and the same rules.
  if (services instanceof Foreground && (await askNameReport()) !== null) return
  if (services instanceof Foreground && !services.hasChildren) {
    return report.note('the names start when the command that runs this node is started again')
  }
  if (!existsSync(NAMES_DIRECTORY)) setup.onUndo(() => services.stop(NAMES_UNIT).then(forgetNames))
  const argv = [process.execPath, mainProgram(), 'names']
  const service = { name: NAMES_UNIT, argv, variables: {}, user: null, isAuxiliary: true }
  await setup.start(service, () => namesUnit(service, mainProgram()))
  const responds = async () => (await askNameReport()) !== null
  if (await awaitAuxiliary({ ...request, services }, NAMES_UNIT, responds)) return
  const label = services.label(NAMES_UNIT)
  report.warn(`${label} is still starting after ${formatSpan(timeoutMs)}; containers get their names when it is ready`)
}

/** Undoes {@link startContainerServices}, as far as a command has made those changes. */
export function stopContainerServices({ record, request, services }: SetupRun): Promise<void> {
  const targets = [NAMES_UNIT, unitPath(NAMES_UNIT), PODMAN_RESTART]
  return record.undoTargets(targets, (change) => undoChange(change, { ...request, services }))
}
