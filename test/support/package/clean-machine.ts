// A fresh Debian with a running systemd: a container on an overlay of the root that test/support/setup.sh installs.
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { onTestFinished, vi } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { linesOf } from '../host/own-namespace.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'

export const CLEAN_ROOT = process.env.FLANNELETTE_TEST_ROOT ?? '/var/cache/flannelette-test/bookworm'

const LIMIT_MS = 300_000
const ENVIRONMENT = ['env', '-i', 'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin', 'LANG=C.UTF-8']

/**
 * Arguments: root, empty directory, directory for /mnt, target of systemd, flags of systemd-nspawn.
 * Boots once for each name of a network namespace on standard input, with the same disk.
 * systemd gets a separate cgroup. Podman's overlays cannot lie on another one.
 */
const BOOT = `
mount -t tmpfs tmpfs "$2" && cd "$2" && mkdir upper work root cgroup containers
mount -t overlay overlay -o "lowerdir=$1,upperdir=upper,workdir=work" root
# The root has a copy of this machine's file, whose name server no test may ask.
rm -f root/etc/resolv.conf
echo nameserver 127.0.0.1 >root/etc/resolv.conf
# The daily jobs of Debian would write files into a test that runs at their hour.
rm -rf root/etc/systemd/system/timers.target.wants
mount -t cgroup2 cgroup2 cgroup
[ ! -e root/usr/bin/podman ] || storage=--bind=$2/containers:/var/lib/containers
while read -r namespace; do
  group=$(mktemp -d cgroup/flx-XXXXXX)
  (
    echo 0 >"$group/cgroup.procs"
    export SYSTEMD_NSPAWN_API_VFS_WRITABLE=network
    exec unshare --cgroup --pid --fork --mount-proc sh -c 'mount -t cgroup2 cgroup2 /sys/fs/cgroup && exec "$@"' sh \\
      systemd-nspawn --quiet --boot --register=no --keep-unit --link-journal=no --directory=root --machine="$namespace" \\
      --resolv-conf=off --capability=CAP_NET_ADMIN --network-namespace-path="/run/netns/$namespace" \\
      --bind="$3:/mnt" $storage $5 -- --unit="$4"
  ) </dev/null && code=0 || code=$?
  find "$group" -type d -delete
  # systemd-nspawn also fails after a power cut.
  [ "$code" = 0 ] || rm power-cut 2>/dev/null || exit "$code"
done`

/** Logs, and the databases of dpkg and systemd, change without a package's doing. */
const UNRELATED = /^\/(var\/(log|lib\/systemd|lib\/dpkg\/(status-old|lock.*|triggers))|run\/(systemd|log))\b/

export class CleanMachine {
  readonly #script: ChildProcess
  #target: string
  /** `null` while the machine is off. */
  #init: number | null = null

  private constructor(script: ChildProcess, target: string) {
    this.#script = script
    this.#target = target
  }

  /** Boots in a network namespace, and ends with the test. Commands run in `shared`, which is /mnt inside. */
  static async boot(
    namespace: string,
    shared: string,
    { root = CLEAN_ROOT, target = 'basic.target', nspawnFlags = '' } = {},
  ): Promise<CleanMachine> {
    const argv = ['bash', '-ec', BOOT, 'boot', root, temporaryDirectory(), shared, target, nspawnFlags]
    // As a slave, the mount namespace gets the network namespaces that are created later.
    const script = spawn('unshare', ['--mount', '--propagation=slave', '--cgroup', ...argv], {
      stdio: ['pipe', 'ignore', 'inherit'],
    })
    const ended = once(script, 'exit')
    const machine = new CleanMachine(script, target)
    onTestFinished(async () => {
      script.stdin.end()
      for (const pid of machine.#processesOfInit()) process.kill(pid, 'SIGKILL')
      await ended
    })
    await machine.#powerOn(namespace)
    return machine
  }

  /** Shuts down in order. A boot forgets devices, rules and sysctls, so it needs a new network namespace. */
  async reboot(newNamespace: () => string): Promise<void> {
    // systemd(1): SIGRTMIN+4 powers off.
    execFileSync('bash', ['-c', `kill -s RTMIN+4 ${this.#init}`])
    this.#init = null
    await vi.waitUntil(() => this.#processesOfInit().length === 0, LIMIT_MS)
    await this.#powerOn(newNamespace())
  }

  /** From the next boot on, the test goes on once systemd has reached this target. The boot itself stays the same. */
  waitOnlyFor(target: string): void {
    this.#target = target
  }

  /** Moves the machine into a cgroup of version 1, from its next boot on. */
  bootInCgroup(cgroup: string): void {
    writeFileSync(`${cgroup}/cgroup.procs`, String(this.#script.pid))
  }

  /** Ends all processes at once, for good. */
  async cutPower(): Promise<void> {
    process.kill(this.#init!, 'SIGKILL')
    this.#init = null
    await vi.waitUntil(() => this.#processesOfInit().length === 0, LIMIT_MS)
  }

  /** Ends all processes at once, and boots again. The disk keeps all that was written. */
  async cyclePower(newNamespace: () => string): Promise<void> {
    writeFileSync(`/proc/${this.#script.pid}/cwd/power-cut`, '')
    await this.cutPower()
    await this.#powerOn(newNamespace())
  }

  async #powerOn(namespace: string): Promise<void> {
    this.#script.stdin!.write(`${namespace}\n`)
    const booted = () => {
      if (this.#script.exitCode !== null) throw new Error('systemd-nspawn ended before the container had booted')
      return this.#processesOfInit().find((pid) => existsSync(join(`/proc/${pid}`, 'root', 'run/systemd/private')))
    }
    this.#init = await vi.waitUntil(booted, LIMIT_MS)
    await this.run(`systemctl start ${this.#target} network-online.target`)
  }

  /** Below the script are unshare, systemd-nspawn and systemd. */
  #processesOfInit(): number[] {
    return childrenOf(this.#script.pid!).flatMap(childrenOf).flatMap(childrenOf)
  }

  /** Returns the path by which the test reaches a file of the machine. */
  pathOf(path: string): string {
    return `/proc/${this.#init}/root${path}`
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
    const log = await this.attempt('journalctl -u "flannel*" -n 40')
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

/** Returns the children of a process with one thread. */
function childrenOf(pid: number): number[] {
  try {
    return readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ').filter(Boolean).map(Number)
  } catch {
    // The process has ended.
    return []
  }
}
