// The unit that repeats `podman-network` or `docker-network` after each start of the daemon: the node may then have another
// subnet or MTU, and a boot removes the rules for Podman.
import { existsSync, rmSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { holdsAlready, writeFileAtomically } from '../../base/atomic-file.ts'
import { withOwnProgram } from '../../base/own-program.ts'
import { systemFileText } from '../../base/text-input.ts'
import { attempt, run } from '../../host/command.ts'
import type { ContainerEngine } from '../../host/container-engine.ts'
import { engineUnitName, isEngineUnitEnabled } from '../../host/engine-unit-state.ts'
import { hasSystemd } from '../../host/has-systemd.ts'
import type { ContainerHost } from './subnet-share.ts'

const UNIT_DIRECTORY = '/etc/systemd/system'
/** Longest wait for a daemon that fails again and again, milliseconds. */
const RESTART_LIMIT_MS = 120_000
const POLL_MS = 500

/**
 * The unit only takes its place in the order of a boot, and requires no unit of the engine. Its command starts a stopped
 * Docker through docker.socket only if the subnet or the MTU has changed. Podman's containers wait for the unit through
 * flannelette-ready.target, which limits that wait.
 */
const PREDECESSORS: Readonly<Record<ContainerEngine['name'], string>> = {
  Podman: 'flannelette.service',
  Docker: 'flannelette.service docker.service',
}

/** Returns whether the unit runs this process. A flag would not reach the units that are already written. */
export function isInEngineUnit(engine: ContainerEngine): boolean {
  return systemFileText('/proc/self/cgroup').includes(`/${engineUnitName(engine)}\n`)
}

/** systemd also starts the unit after a failed start of the daemon. Waits while it tries again, until the node has a subnet. */
export async function awaitDaemonRestart(subnetFile: string): Promise<void> {
  const end = performance.now() + RESTART_LIMIT_MS
  while (!existsSync(subnetFile) && performance.now() < end) {
    const { stdout } = await attempt(['systemctl', 'is-active', 'flannelette.service'])
    if (!['activating', 'deactivating'].includes(stdout.trim())) return
    await pause(POLL_MS)
  }
}

/** Resolves with the changes. @throws FlanneletteError `host-command`; Error of the file system */
export async function installEngineUnit(engine: ContainerEngine, host: ContainerHost): Promise<string[]> {
  const unit = engineUnitName(engine)
  const file = `${UNIT_DIRECTORY}/${unit}`
  const text = unitText(engine, host)
  if (holdsAlready(file, text) && (await isEngineUnitEnabled(engine))) return []
  writeFileAtomically(file, text, { mode: 0o644, durable: true })
  await run(['systemctl', 'enable', unit])
  return [`enabled ${unit}, which repeats this after a boot`]
}

/** Resolves with the changes. @throws FlanneletteError `host-command`; Error of the file system */
export async function removeEngineUnit(engine: ContainerEngine): Promise<string[]> {
  const unit = engineUnitName(engine)
  const file = `${UNIT_DIRECTORY}/${unit}`
  if (!existsSync(file)) return []
  await run(['systemctl', 'disable', '--no-reload', unit])
  rmSync(file)
  if (hasSystemd()) {
    await attempt(['systemctl', 'reset-failed', unit])
    await run(['systemctl', 'daemon-reload'])
  }
  return [`removed ${unit}`]
}

function unitText({ name, program }: ContainerEngine, { subnetFile, stateDirectory }: ContainerHost): string {
  const words = withOwnProgram([
    'flannelette',
    `${program}-network`,
    '--subnet-file',
    subnetFile,
    '--state-dir',
    stateDirectory,
  ])
  // systemd.service(5): quotes take the escapes of C, and a doubled % or $ is the character itself.
  const command = words.map((word) => JSON.stringify(word).replace(/[%$]/g, '$&$&')).join(' ')
  return `# Written by flannelette ${program}-network; its --remove and flannelette leave remove it.
[Unit]
Description=flannelette, the network of ${name}'s containers
After=${PREDECESSORS[name]}

[Service]
Type=oneshot
ExecStart=${command}

[Install]
WantedBy=flannelette.service
`
}
