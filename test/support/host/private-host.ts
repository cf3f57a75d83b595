// A host without systemd for `init`, `join` and `leave`: a network namespace with its own /etc, /run and /var/lib.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished } from 'vitest'
import { attempt, type CommandResult, run } from '../../../src/host/command.ts'
import { flannelette } from '../lab/daemon-under-test.ts'
import { until } from '../until.ts'
import { temporaryDirectory } from './temporary-directory.ts'

/** The argument is an empty directory. The process keeps the mounts alive. */
const MOUNT = `
mount -t tmpfs tmpfs "$1" && mkdir -m 755 "$1/upper" "$1/work"
# The lab of another test may create and remove this mount point in the lower layer.
mkdir -m 755 "$1/upper/cni"
mount -t overlay overlay -o "lowerdir=/etc,upperdir=$1/upper,workdir=$1/work" /etc
for directory in /run /var/lib; do mount -t tmpfs -o mode=755 tmpfs $directory; done
rm -rf /etc/flannelette /etc/default/flannelette
# \`init\` and \`join\` must not find an engine or a firewall of the machine.
for program in podman dockerd ufw firewall-cmd; do
  if path=$(command -v $program); then mount --bind /dev/null "$path"; fi
done
echo 0 >/proc/sys/net/ipv4/ip_forward
echo mounted
exec sleep infinity`

/** IPv6 is left out: the kernel adds the addresses of a link seconds after the link. */
const STATE = `
find /etc /run /var/lib -printf '%p %y %m %U:%G\\n' | sort
find /etc /run -type f -exec md5sum {} + | sort -k2
sysctl -a --pattern '^net\\.ipv[46]\\.(ip_|conf)' 2>/dev/null || true
ip -brief link; ip -4 -brief address; ip -4 route show table all; ip rule
nft --stateless list ruleset; ss -Hltun | awk '{ print $1, $5 }'`

const LIMIT_MS = 120_000

export interface Started {
  /** What the command has printed so far. */
  readonly output: { stdout: string; stderr: string }
  readonly ended: Promise<CommandResult>
  readonly pid: number
  readonly isRunning: boolean
  /** Sends Ctrl-C's signal, and resolves with the result. */
  interrupt(): Promise<CommandResult>
}

export class PrivateHost {
  readonly namespace: string
  readonly #enter: readonly string[]
  readonly #pid: number
  readonly #program: readonly string[]

  private constructor(namespace: string, pid: number, program = flannelette()) {
    this.namespace = namespace
    this.#pid = pid
    this.#program = program
    this.#enter = ['nsenter', `--target=${pid}`, '--mount', '--net']
  }

  /** The host ends with the test. */
  static async inNamespace(namespace: string): Promise<PrivateHost> {
    const script = ['unshare', '--mount', 'sh', '-ec', MOUNT, 'mount', temporaryDirectory()]
    const holder = spawn('ip', ['netns', 'exec', namespace, ...script], { stdio: ['ignore', 'pipe', 'inherit'] })
    const ended = once(holder, 'exit')
    onTestFinished(async () => void (holder.kill() && (await ended)))
    await Promise.race([once(holder.stdout, 'data'), ended.then(() => Promise.reject(new Error('cannot mount')))])
    return new PrivateHost(namespace, holder.pid!)
  }

  /** Returns the same host, whose commands are those of another build. */
  withProgram(program: string): PrivateHost {
    return new PrivateHost(this.namespace, this.#pid, flannelette().with(1, program))
  }

  /** Returns the path by which other processes reach a file of this host. */
  pathOf(path: string): string {
    return `/proc/${this.#pid}/root${path}`
  }

  /** Resolves with the output of a script that must succeed. */
  sh(script: string): Promise<string> {
    return run([...this.#enter, 'sh', '-ec', script], { timeoutMs: LIMIT_MS })
  }

  /** Runs a command of flannelette that ends by itself. */
  command(line: string, variables: readonly string[] = []): Promise<CommandResult> {
    return attempt([...this.#enter, 'env', ...variables, ...this.#program, ...line.split(' ')], { timeoutMs: LIMIT_MS })
  }

  start(line: string, variables: readonly string[] = []): Started {
    const words = [...this.#enter.slice(1), 'env', ...variables, ...this.#program, ...line.split(' ')]
    const child = spawn(this.#enter[0]!, words)
    const output = { stdout: '', stderr: '' }
    for (const name of ['stdout', 'stderr'] as const) {
      child[name].setEncoding('utf8').on('data', (text: string) => {
        output[name] += text
      })
    }
    const ended = once(child, 'exit').then(([exitCode]) => ({ exitCode, ...output }))
    const interrupt = () => {
      child.kill('SIGINT')
      return ended
    }
    onTestFinished(async () => void (await interrupt()))
    return {
      output,
      ended,
      pid: child.pid!,
      interrupt,
      get isRunning() {
        return child.exitCode === null && child.signalCode === null
      },
    }
  }

  /** Starts `init` or `join`, and resolves when it runs a ready node. */
  async startNode(line: string, variables: readonly string[] = []): Promise<Started> {
    const started = this.start(line, variables)
    const isOver = () => /running in the foreground|^flannelette: /m.test(started.output.stderr)
    await until(isOver, { what: 'the start of a node', limitMs: LIMIT_MS, intervalMs: 100 })
    expect(started.output.stderr).toContain('running in the foreground')
    await expect.poll(() => started.output.stdout).not.toBe('')
    return started
  }

  /** Files, settings, devices, routes, rules and listening sockets. */
  state(): Promise<string> {
    return this.sh(STATE)
  }
}
