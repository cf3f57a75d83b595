// A host that runs flanneld or a stand-in for it, with one pod, and our commands as its operator types them.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { expect } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { execIn, ownNamespace } from '../host/own-namespace.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { enableForwarding, flannelette, type Host, RunningDaemon } from '../lab/daemon-under-test.ts'

export const NO_FLANNELD = 'there is no flanneld in PATH'

/** A command sees the host's own /etc, /run and /var/lib, so that any file which it writes there is noticed. */
const WITH_OWN_FILES = `mount -n --bind "$0/run" /run; mount -n --bind "$0/lib" /var/lib
  mount -n -t overlay overlay -o "lowerdir=$0/etc:/etc" /etc; TMPDIR=/run HOME=/run exec "$@"`

const NETWORK_STATE = `ip -brief link; ip -4 -brief address; ip -4 route show table all; ip rule; ip neighbour show nud permanent
  bridge fdb show | grep dst || true; nft --stateless list ruleset; sysctl net.ipv4.conf`

export interface CommandResult {
  readonly exitCode: number
  /** The first paragraph, without its sign. */
  readonly verdict: string
  readonly stdout: string
  readonly stderr: string
  /** Both streams in one line. */
  readonly output: string
}

/** Call inside a test. */
export class FlanneldHost {
  readonly host: Host
  readonly pod = { namespace: ownNamespace() }
  /** Has the folders `etc`, `run` and `lib`. */
  readonly files = temporaryDirectory()
  readonly subnetFile = `${this.files}/run/flannel/subnet.env`
  program: readonly string[] = flannelette()
  daemon: RunningDaemon | null = null

  constructor(host: Host) {
    this.host = host
    for (const folder of ['etc/cni/net.d', 'etc/sysconfig', 'run/flannel', 'lib']) {
      mkdirSync(`${this.files}/${folder}`, { recursive: true })
    }
    enableForwarding(host.namespace)
  }

  shell(script: string): string {
    return execIn(this.host.namespace, 'sh', '-ec', script).trim()
  }

  /** flanneld asks etcd for the subnet in this file. */
  writeSubnetFile(number: number): void {
    const lines = ['FLANNEL_NETWORK=10.244.0.0/16', `FLANNEL_SUBNET=10.244.${number}.1/24`, 'FLANNEL_MTU=1450']
    writeFileSync(this.subnetFile, `${lines.join('\n')}\nFLANNEL_IPMASQ=false\n`)
  }

  /** Connects the pod as 10.244.NUMBER.2, as the CNI plugin `bridge` does. */
  addPod(number: number): void {
    const mtu = /FLANNEL_MTU=(\d+)/.exec(readFileSync(this.subnetFile, 'utf8'))![1]
    const inPod = `ip -n ${this.pod.namespace}`
    this.shell(`ip link add cni0 up type bridge; ip address add 10.244.${number}.1/24 dev cni0
      ip link add veth1 mtu ${mtu} master cni0 up type veth peer name eth0 mtu ${mtu} netns ${this.pod.namespace}
      ${inPod} address add 10.244.${number}.2/24 dev eth0; ${inPod} link set eth0 up
      ${inPod} route add default via 10.244.${number}.1
      install -D /dev/null ${this.files}/lib/cni/networks/cbr0/10.244.${number}.2`)
  }

  /** Gives the pod a name in Kubernetes. The node does not see the name of its network namespace, and finds it by a process. */
  runPod(namespace: string, name: string): void {
    new RunningDaemon({ ...this.host, ...this.pod }, ['sleep', '900'])
    const cniArgs = Object.entries({ K8S_POD_NAMESPACE: namespace, K8S_POD_NAME: name })
    const record = { cniArgs, result: { interfaces: [{ name: 'veth1' }] } }
    mkdirSync(`${this.files}/lib/cni/results`)
    writeFileSync(`${this.files}/lib/cni/results/cbr0-1-eth0`, JSON.stringify(record))
  }

  /** Starts the real flanneld, in place of one that runs. */
  async start(argv: readonly string[]): Promise<void> {
    await this.stop()
    const daemon = new RunningDaemon(this.host, argv)
    this.daemon = daemon
    await expect.poll(() => daemon.output).toMatch(/watching for new subnet leases/i)
  }

  /** Starts a shell at this path, which only holds the words. */
  async startStandIn(path: string, words: readonly string[], wrapper: readonly string[] = []): Promise<void> {
    await this.stop()
    this.shell(`install -D /bin/sh ${path}`)
    const daemon = new RunningDaemon(this.host, [...wrapper, path, '-c', 'echo started >&2; kill -STOP $$', ...words])
    this.daemon = daemon
    await expect.poll(() => daemon.output).toContain('started')
  }

  async stop(): Promise<void> {
    await this.daemon?.end('SIGKILL')
    this.daemon = null
  }

  commandLine(...words: string[]): string[] {
    return ['unshare', '--mount', 'sh', '-ec', WITH_OWN_FILES, this.files, ...this.program, ...words]
  }

  /** Runs a command of ours, and expects that routes, rules, devices and files are the same afterwards. */
  async run(line: string): Promise<CommandResult> {
    const before = this.#state()
    const where = { namespace: this.host.namespace, timeoutMs: 90_000 }
    const { exitCode, stdout, stderr } = await attempt(this.commandLine(...line.split(' ')), where)
    expect.soft(this.#state(), `the host after ${line}`).toEqual(before)
    const verdict = stdout.split(/\n(?! )/)[0]!.replace(/^\S+/, '')
    const inOneLine = (text: string): string => text.replace(/\s+/g, ' ').trim()
    return { exitCode, stdout, stderr, verdict: inOneLine(verdict), output: inOneLine(stdout + stderr) }
  }

  async expectHealthy(): Promise<void> {
    const { exitCode, output } = await this.run('doctor --flanneld --strict')
    expect.soft(exitCode, output).toBe(0)
  }

  #state(): string {
    const state = this.shell(`${NETWORK_STATE}; find ${this.files} -printf '%p %s %T@\\n' | sort`)
    // The kernel updates the operational state of a new device up to a second late.
    return state.replace(/ +(UP|DOWN|UNKNOWN|LOWERLAYERDOWN) +|NO-CARRIER,|,LOWER_UP| linkdown/g, '')
  }
}
