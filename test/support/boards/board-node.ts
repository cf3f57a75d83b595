// A booted board with our package and one pod, beside a normal peer with the kernel's VXLAN and etcd.
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import type { StatusReport } from '../../../src/cli/status/status-report.ts'
import { inNamespace, isInstalled, run } from '../../../src/host/command.ts'
import type { ReportedFinding } from '../../../src/tools/node/finding.ts'
import { PREFIX } from '../etcd/etcd-network.ts'
import { CLIENT_PORT, EtcdServer } from '../etcd/etcd-server.ts'
import { GUEST_LIMIT_MS } from '../guests/machine-process.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { CONFIG, type Host, type RunningDaemon, readyDaemon, twoHosts } from '../lab/daemon-under-test.ts'
import { packageObstacle } from '../package/release.ts'
import type { Board } from './boards.ts'
import { makeDisk, selectIptables } from './disk.ts'
import type { GuestConsole } from './guest-console.ts'

const ECHO_PORT = 7000
const SOURCE_PORT = 7001
/** Answers each connection with the address from which it came. */
const SOURCE_SERVER = `net.createServer((socket) => socket.on('error', () => {}).end(socket.remoteAddress))
  .listen(${SOURCE_PORT}, '0.0.0.0', () => console.log('listening'))`
/** Arguments: address, file to send, number of its bytes, file for the answer. */
const ECHO_CLIENT = `exec 3<>/dev/tcp/$1/${ECHO_PORT}; cat "$2" >&3 & head -c "$3" <&3 >"$4"; wait`
const LOG = '/var/log/daemon.log'

/** Returns why this machine cannot boot the board; `null` if it can. */
export function boardObstacle({ root, machine }: Board): string | null {
  if (process.arch !== 'x64') return 'the boards need an x86-64 machine'
  const missing = existsSync(root) ? machine.programs.find((program) => !isInstalled(program)) : root
  return missing === undefined ? packageObstacle() : `${missing} is missing; npm run test:boards installs it`
}

export interface Peer {
  readonly host: Host
  readonly daemon: RunningDaemon
  readonly etcd: EtcdServer
}

export class BoardNode {
  readonly shell: GuestConsole
  /** On the underlay. */
  readonly address: string
  readonly peer: Peer

  private constructor(shell: GuestConsole, address: string, peer: Peer) {
    this.shell = shell
    this.address = address
    this.peer = peer
  }

  /** Boots the board and installs the package on it. Call inside a test. */
  static async install(board: Board): Promise<BoardNode> {
    const [peerHost, host] = twoHosts()
    const disk = makeDisk(board.root)
    selectIptables(disk, board.iptables)
    const install = await board.package(disk)
    const shell = await board.machine.boot(disk, host, board.root)
    await shell.run(install)
    return new BoardNode(shell, host.address, await startPeer(peerHost))
  }

  /** Starts the daemon, and waits until it forwards to the peer. Returns its process id. */
  async startDaemon(): Promise<number> {
    const daemon = `flannelette run --etcd-endpoints ${this.peer.etcd.url} --ip-masq --log-format json`
    const supervised = `(${daemon} & echo $! >/run/pid; wait $!; echo $? >/run/exit)`
    // Polling would take the processor from the daemon. With -p, tee goes on writing the log when grep has ended.
    const start = `rm -f /run/exit; { ${supervised} 2>&1 | tee -p ${LOG} & } | grep -q '"event":"ready"'`
    await this.shell.run(`${start} || { cat ${LOG}; false; }`)
    return Number(await this.shell.run('cat /run/pid'))
  }

  /** Resolves with the daemon's exit code, as a shell gives it. */
  async endDaemon(signal: 'TERM' | 'KILL'): Promise<number> {
    await this.shell.run(`kill -${signal} $(cat /run/pid) && until [ -s /run/exit ]; do sleep 0.2; done`)
    return Number(await this.shell.run('cat /run/exit'))
  }

  status(): Promise<StatusReport & { exitCode: number }> {
    return this.#json('status')
  }

  doctor(flags = ''): Promise<{ findings: ReportedFinding[]; peers: unknown[] | null; exitCode: number }> {
    return this.#json(`doctor ${flags}`)
  }

  /** Makes a pod from subnet.env as the CNI plugin does, with a server that echoes. Returns its address. */
  async addPod(): Promise<string> {
    const gateway = await this.shell.run('. /run/flannel/subnet.env; echo $FLANNEL_SUBNET | cut -d/ -f1')
    const pod = gateway.replace(/\.1$/, '.2')
    const steps = [
      '. /run/flannel/subnet.env',
      'ip netns add pod',
      'ip link add cni0 mtu $FLANNEL_MTU up type bridge',
      'ip address add $FLANNEL_SUBNET dev cni0',
      'ip link add veth0 mtu $FLANNEL_MTU type veth peer name eth0 mtu $FLANNEL_MTU netns pod',
      'ip link set veth0 master cni0 up',
      `ip -n pod address add ${pod}/24 dev eth0`,
      'ip -n pod link set eth0 up',
      `ip -n pod route add default via ${gateway}`,
    ]
    await this.shell.run(steps.join(' && '))
    await this.shell.run(`ip netns exec pod busybox nc -ll -p ${ECHO_PORT} -e cat >/dev/null 2>&1 &`)
    await this.shell.run(`until ip netns exec pod ss -ltn | grep -q :${ECHO_PORT}; do sleep 0.2; done`)
    return pod
  }

  /** Sends random bytes from the peer to the pod, and checks that the same come back. */
  async expectEcho(pod: string, bytes: number): Promise<void> {
    const directory = temporaryDirectory()
    const sentFile = join(directory, 'sent')
    const answerFile = join(directory, 'answer')
    const sent = randomBytes(bytes)
    writeFileSync(sentFile, sent)
    const client = ['bash', '-ec', ECHO_CLIENT, 'echo-client', pod, sentFile, String(bytes), answerFile]
    await run(client, { namespace: this.peer.host.namespace, timeoutMs: GUEST_LIMIT_MS })
    const answer = readFileSync(answerFile)
    expect(answer.length).toBe(bytes)
    expect(answer.equals(sent), 'the answer equals what was sent').toBe(true)
  }

  /** Returns the address from which the peer sees a connection of the pod to one of the peer's addresses. */
  sourceSeenAt(address: string): Promise<string> {
    return this.shell.run(
      `ip netns exec pod busybox nc ${address} ${SOURCE_PORT} -e sh -c 'cat >/run/source' && cat /run/source`,
    )
  }

  async #json<T>(command: string): Promise<T & { exitCode: number }> {
    const { exitCode, output } = await this.shell.attempt(`flannelette ${command} -o json`)
    if (!output.startsWith('{')) throw new Error(`${command}: exit code ${exitCode}: ${output}`)
    return { ...(JSON.parse(output) as T), exitCode }
  }
}

async function startPeer(host: Host): Promise<Peer> {
  const { namespace, address } = host
  const etcd = await EtcdServer.inTest({ namespace, address, clientPort: CLIENT_PORT, peerPort: 2380 })
  etcd.ctl('put', `${PREFIX}/config`, JSON.stringify(CONFIG))
  const daemon = await readyDaemon(host, 0, ['--etcd-endpoints', etcd.url, '--dataplane', 'kernel'])
  const [program = '', ...args] = inNamespace(namespace, [process.execPath, '-e', SOURCE_SERVER])
  const server = spawn(program, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  onTestFinished(() => void server.kill('SIGKILL'))
  await once(server.stdout, 'data')
  return { host, daemon, etcd }
}
