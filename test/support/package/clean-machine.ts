// A fresh Debian with a running systemd: a container on an overlay of the root that test/support/setup.sh installs.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { onTestFinished, vi } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { linesOf } from '../host/own-namespace.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'

export const CLEAN_ROOT = process.env.FLANNELETTE_TEST_ROOT ?? '/var/cache/flannelette-test/bookworm'

const LIMIT_MS = 300_000
const ENVIRONMENT = ['env', '-i', 'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin', 'LANG=C.UTF-8']

/** Arguments: root, empty directory, network namespace, directory for /mnt. systemd gets a separate cgroup. */
const BOOT = `
mount -t tmpfs tmpfs "$2" && cd "$2" && mkdir upper work root cgroup
mount -t overlay overlay -o "lowerdir=$1,upperdir=upper,workdir=work" root
mount -t cgroup2 cgroup2 cgroup
group=$(mktemp -d cgroup/flx-XXXXXX)
trap 'find "$group" -type d -delete' EXIT
(
  echo 0 >"$group/cgroup.procs"
  export SYSTEMD_NSPAWN_API_VFS_WRITABLE=network
  exec unshare --cgroup --pid --fork --mount-proc sh -c 'mount -t cgroup2 cgroup2 /sys/fs/cgroup && exec "$@"' sh \\
    systemd-nspawn --quiet --boot --register=no --keep-unit --link-journal=no --directory=root --machine="$3" \\
    --capability=CAP_NET_ADMIN --network-namespace-path="/run/netns/$3" --bind="$4:/mnt" -- --unit=basic.target
)`

/** Logs, and the databases of dpkg and systemd, change without a package's doing. */
const UNRELATED = /^\/(var\/(log|lib\/systemd|lib\/dpkg\/(status-old|lock.*|triggers))|run\/(systemd|log))\b/

export class CleanMachine {
  readonly #init: number

  private constructor(init: number) {
    this.#init = init
  }

  /** Boots in a network namespace, and ends with the test. Commands run in `shared`, which is /mnt inside. */
  static async boot(namespace: string, shared: string): Promise<CleanMachine> {
    const script = ['bash', '-ec', BOOT, 'boot', CLEAN_ROOT, temporaryDirectory(), namespace, shared]
    const child = spawn('unshare', ['--mount', '--cgroup', ...script], { stdio: ['ignore', 'ignore', 'inherit'] })
    const ended = once(child, 'exit')
    const booted = () => {
      if (child.exitCode !== null) throw new Error('systemd-nspawn ended before the container had booted')
      // Below the script are unshare, systemd-nspawn and systemd.
      const candidates = childrenOf(child.pid!).flatMap(childrenOf).flatMap(childrenOf)
      return candidates.find((pid) => existsSync(join(`/proc/${pid}`, 'root', 'run/systemd/private')))
    }
    const init = await vi.waitUntil(booted, LIMIT_MS)
    onTestFinished(async () => {
      process.kill(init, 'SIGKILL')
      await ended
    })
    const machine = new CleanMachine(init)
    await machine.run('systemctl start basic.target network-online.target')
    return machine
  }

  /** Runs a script of bash up to its first failing command. */
  attempt(script: string) {
    const enter = ['nsenter', '--target', String(this.#init), '--mount', '--uts', '--ipc', '--net', '--pid']
    return attempt([...enter, ...ENVIRONMENT, 'bash', '-ec', `cd /mnt\n${script}`], { timeoutMs: LIMIT_MS })
  }

  /** Resolves with the output of a script. Throws with the output and the daemon's log if it fails. */
  async run(script: string): Promise<string> {
    const { exitCode, stdout, stderr } = await this.attempt(script)
    if (exitCode === 0) return stdout.trim()
    const log = await this.attempt('journalctl -u flannelette -n 40')
    throw new Error(`${script}\nexit code ${exitCode}\n${stdout}${stderr}${log.stdout}`)
  }

  /** Everything in which a package could leave a trace: paths, settings, packages, units, devices, routes and rules. */
  async inventory(): Promise<string[]> {
    const lines = await this.run(`
      find / /run /tmp -xdev -printf '%p %y %m %U:%G\\n'
      find /etc /var/lib/dpkg/status -type f -exec md5sum {} +
      systemctl list-units --all --no-legend 'flannel*'
      pgrep -ax node || true
      ip -brief link; ip -4 route show table all; nft list ruleset`)
    return linesOf(lines)
      .filter((line) => !UNRELATED.test(line) || line.includes('flannel'))
      .sort()
  }
}

function childrenOf(pid: number): number[] {
  const { stdout } = spawnSync('pgrep', ['--parent', String(pid)], { encoding: 'utf8' })
  return linesOf(stdout).map(Number)
}
