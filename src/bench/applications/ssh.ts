// A copy by OpenSSH. The server has its own config and key, listens only inside the lab, and runs nothing but the copy.

import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import { run } from '../../host/command.ts'
import { type ServerProgram, withServer } from '../../learn/lab/responders.ts'
import type { RoundFigures } from '../result.ts'
import { withCost } from '../round.ts'
import { checkFigures, inOwnSession, type PathInLab, runAtReceiver } from './client.ts'

/** sshd refuses to start without this directory, which Debian creates only when the service starts. */
const PRIVILEGE_SEPARATION_DIRECTORY = '/run/sshd'
/** A cheap cipher, so that the network's share of the CPU time is large. */
const CIPHER = 'aes128-gcm@openssh.com'

/** The login is not measured: a master connection makes it, and the copy is a session of that connection. */
export async function sshCopy(path: PathInLab, seconds: number): Promise<RoundFigures> {
  const { sender, receiver } = path.lab
  const directory = `${path.lab.directory}/ssh`
  await writeConfigs(directory, sender.address, seconds)
  const server: ServerProgram = {
    // sshd must be started by its absolute path.
    argv: () => inOwnSession(['sh', '-c', 'exec "$(command -v sshd)" -D -e -f "$0"', `${directory}/sshd_config`]),
    ready: 'Server listening',
  }
  const ssh = ['ssh', '-n', '-F', `${directory}/ssh_config`]
  const master: ServerProgram = {
    argv: () => [...ssh, '-M', '-N', '-v', sender.address],
    ready: 'Entering interactive session',
    endSignal: 'SIGTERM',
  }
  const copy = () => measureCopy(path, seconds, [...ssh, sender.address])
  return withServer(server, sender, () => withServer(master, receiver, copy))
}

async function measureCopy(path: PathInLab, seconds: number, ssh: readonly string[]): Promise<RoundFigures> {
  const cost = await withCost(path, () => runAtReceiver(path, seconds, ['sh', '-c', '"$@" | wc -c', 'sh', ...ssh]))
  const { gbit } = checkFigures('ssh', { gbit: (Number(cost.outcome) * 8) / 1e9 })
  return {
    gbitPerSecond: gbit / cost.seconds,
    cpuPerGbit: cost.machineSeconds / gbit,
    daemonCpuPerGbit: cost.daemonSeconds / gbit,
    ...cost.counts,
  }
}

/** One key serves the host and the user. */
async function writeConfigs(directory: string, address: string, seconds: number): Promise<void> {
  const key = `${directory}/key`
  mkdirSync(PRIVILEGE_SEPARATION_DIRECTORY, { recursive: true, mode: 0o755 })
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  if (!existsSync(key)) await run(['ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', key])
  const server = `
    ListenAddress ${address}
    HostKey "${key}"
    AuthorizedKeysFile "${key}.pub"
    AuthenticationMethods publickey
    StrictModes no
    PidFile none
    # Without PAM, sshd refuses a user whose password is locked.
    UsePAM yes
    DisableForwarding yes
    PermitUserRC no
    # The shell must not read the user's start-up files.
    SetEnv "HOME=${directory}"
    ForceCommand timeout ${seconds} cat /dev/zero`
  const client = `
    User ${userInfo().username}
    IdentityFile "${key}"
    IdentityAgent none
    BatchMode yes
    RequestTTY no
    Ciphers ${CIPHER}
    ControlPath "${directory}/master"
    StrictHostKeyChecking no
    UserKnownHostsFile /dev/null`
  writeFileSync(`${directory}/sshd_config`, server)
  writeFileSync(`${directory}/ssh_config`, client)
}
