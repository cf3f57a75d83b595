// The unit that repeats `flannelette podman-network` after each start of the daemon: a boot removes the rules, and the node
// may have another subnet or MTU afterwards.
import { existsSync, rmSync } from 'node:fs'
import { holdsAlready, writeFileAtomically } from '../../base/atomic-file.ts'
import { withOwnProgram } from '../../base/own-program.ts'
import { attempt, run } from '../../host/command.ts'
import type { ContainerHost } from './subnet-share.ts'

const UNIT = 'flannelette-podman.service'
const UNIT_FILE = `/etc/systemd/system/${UNIT}`

function hasSystemd(): boolean {
  return existsSync('/run/systemd/system')
}

/** Resolves with whether systemd runs the daemon, now or at the next boot, and so can run the unit after it. */
export async function isDaemonService(): Promise<boolean> {
  if (!hasSystemd()) return false
  if ((await attempt(['systemctl', 'is-active', '--quiet', 'flannelette.service'])).exitCode === 0) return true
  return (await attempt(['systemctl', 'is-enabled', 'flannelette.service'])).stdout.trim() === 'enabled'
}

/** Resolves with the changes. @throws FlanneletteError `host-command`; Error of the file system */
export async function installPodmanUnit(host: ContainerHost): Promise<string[]> {
  const text = unitText(host)
  if (holdsAlready(UNIT_FILE, text) && (await attempt(['systemctl', 'is-enabled', UNIT])).exitCode === 0) return []
  writeFileAtomically(UNIT_FILE, text, { mode: 0o644, durable: true })
  await run(['systemctl', 'enable', UNIT])
  return [`enabled ${UNIT}, which repeats this after a boot`]
}

/** Resolves with the changes. @throws FlanneletteError `host-command`; Error of the file system */
export async function removePodmanUnit(): Promise<string[]> {
  if (!existsSync(UNIT_FILE)) return []
  await run(['systemctl', 'disable', '--no-reload', UNIT])
  rmSync(UNIT_FILE)
  if (hasSystemd()) {
    await attempt(['systemctl', 'reset-failed', UNIT])
    await run(['systemctl', 'daemon-reload'])
  }
  return [`removed ${UNIT}`]
}

function unitText({ subnetFile, stateDirectory }: ContainerHost): string {
  const words = withOwnProgram([
    'flannelette',
    'podman-network',
    '--subnet-file',
    subnetFile,
    '--state-dir',
    stateDirectory,
  ])
  // systemd.service(5): quotes take the escapes of C, and a doubled % or $ is the character itself.
  const command = words.map((word) => JSON.stringify(word).replace(/[%$]/g, '$&$&')).join(' ')
  return `# Written by flannelette podman-network; its --remove and flannelette leave remove it.
[Unit]
Description=flannelette, the network of Podman's containers
After=flannelette.service
Before=podman-restart.service

[Service]
Type=oneshot
ExecStart=${command}

[Install]
WantedBy=flannelette.service
`
}
