// Starts Wireshark on a trace, and installs its profile and the extcap program for the current user.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, existsSync, mkdtempSync, writeFileSync } from 'node:fs'
import { homedir, tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import type { Writable } from 'node:stream'
import { finished } from 'node:stream/promises'
import { makeDirectory } from '../../base/directories.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { fileProblem } from '../../base/own-file.ts'
import { withOwnProgram } from '../../base/own-program.ts'
import { type Remedy, sh, step } from '../../base/remedy.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { terminalOf } from '../../base/terminal.ts'
import { paragraph } from '../../base/wrap.ts'
import { isInstalled, MissingProgramError } from '../../host/command.ts'
import type { TracedNode } from '../../tools/trace/packet-trace.ts'
import { profileFiles } from '../../tools/trace/wireshark/wireshark-profile.ts'

/** Takes the stream of a capture. */
export interface Destination {
  readonly stream: Writable
  /** @throws FlanneletteError if the capture did not arrive */
  close(): Promise<void>
}

/** The window may outlive this process, so a shell removes the temporary profile. */
const RUN_WIRESHARK = `trap 'rm -rf "$WIRESHARK_CONFIG_DIR"' EXIT; wireshark -k -i -`

/**
 * Starts Wireshark with a temporary profile; under sudo as the calling user, so that no dissector runs as root.
 * `close` ends the capture and waits until the window is closed, or until `interrupted`.
 * @throws MissingProgramError
 */
export function startWireshark(nodes: readonly TracedNode[], interrupted: AbortSignal): Destination {
  if (!isInstalled('wireshark')) throw new MissingProgramError('wireshark')
  const caller = sudoCaller()
  if (caller !== null && !isInstalled('runuser')) throw new MissingProgramError('runuser')
  const directory = mkdtempSync(join(tmpdir(), 'flannelette-wireshark-'))
  const files = writeProfile(directory, nodes)
  if (caller !== null) for (const path of [...files, directory]) chownSync(path, caller.uid, -1)
  const argv = [...(caller === null ? [] : ['runuser', '-u', caller.name, '--']), '/bin/sh', '-c', RUN_WIRESHARK]
  const child = spawn(argv[0]!, argv.slice(1), {
    detached: true, // Ctrl-C ends the trace and leaves the window open
    stdio: ['pipe', 'inherit', 'inherit'],
    env: { ...process.env, WIRESHARK_CONFIG_DIR: directory },
  })
  const exited = once(child, 'exit', { signal: interrupted }).catch(() => {})
  const close = async () => {
    await finished(child.stdin.end(), { readable: false }).catch(() => {}) // the window may be closed already
    await exited
    if (!child.exitCode) return
    const remedy = 'If this machine has no display, write a capture file with --pcapng and open it on another machine.'
    throw new FlanneletteError('host-command', `wireshark exited with code ${child.exitCode}`, { remedy })
  }
  return { stream: child.stdin, close }
}

/** Replaces the files of an earlier installation. Returns the text for the operator. @throws FlanneletteError */
export function installWiresharkProfile(): string {
  const configuration = configurationDirectory()
  const script = `#!/bin/sh\nexec ${shellCommand(...withOwnProgram(['flannelette', 'extcap']))} "$@"\n`
  // Wireshark 4.2 moved the personal extcap directory.
  const extcaps = [configuration, join(homedir(), '.local/lib/wireshark')].map((base) =>
    join(base, 'extcap/flannelette'),
  )
  const paths = [
    ...writeProfile(join(configuration, 'profiles/flannelette'), []),
    ...extcaps.map((path) => writeFile(path, script, 0o755)),
  ]
  const next =
    sudoCaller() === null
      ? step('Start Wireshark with the new profile.', sh`wireshark -C flannelette`)
      : 'These files belong to root. To set up Wireshark for your own user, run this command without sudo.'
  return `${paths.map((path) => `wrote ${path}\n`).join('')}${paragraph(next, terminalOf(process.stdout))}`
}

/** Follows the section FILES of wireshark(1). */
function configurationDirectory(): string {
  const { WIRESHARK_CONFIG_DIR, XDG_CONFIG_HOME } = process.env
  const usual = join(XDG_CONFIG_HOME || join(homedir(), '.config'), 'wireshark')
  return WIRESHARK_CONFIG_DIR || ([usual, join(homedir(), '.wireshark')].find(existsSync) ?? usual)
}

function sudoCaller(): { name: string; uid: number } | null {
  const { SUDO_USER: name, SUDO_UID } = process.env
  const uid = Number(SUDO_UID)
  return process.getuid?.() === 0 && name !== undefined && uid > 0 ? { name, uid } : null
}

function writeProfile(directory: string, nodes: readonly TracedNode[]): string[] {
  return Object.entries(profileFiles(nodes)).map(([name, text]) => writeFile(join(directory, name), text, 0o644))
}

function writeFile(path: string, text: string, mode: number): string {
  try {
    makeDirectory(dirname(path))
    writeFileSync(path, text, { mode })
    return path
  } catch (cause) {
    throw captureWriteError(path, cause, 'Check the owner of the directory and its free space.')
  }
}

export function captureWriteError(path: string, cause: unknown, remedy: Remedy): FlanneletteError {
  const message = `cannot write ${path}: ${fileProblem(cause)}`
  return new FlanneletteError('capture-unwritable', message, { remedy, cause })
}
