// A host in the test of a network's life: Debian with systemd, the package, and a web server in a container of Podman.
import { copyFileSync, mkdirSync, realpathSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import { expect } from 'vitest'
import { shellCommand } from '../../../src/base/shell-command.ts'
import type { StatusReport } from '../../../src/cli/status/status-report.ts'
import type { CleanMachine } from './clean-machine.ts'
import type { Switch } from './container-host.ts'

export const UNTIL = { timeout: 120_000, interval: 1000 }

/** The roots have no sshd. The home of each host is a folder of /mnt/homes, with a link named after its address. */
const SCP = `#!/bin/sh
address=\${3#root@}
exec cp "$1" "$2" "/mnt/homes/\${address%:}/"`

const DIAGNOSIS = `set +e
flannelette status; ip -brief address; podman ps --all
journalctl --unit 'flannelette*' --lines 40 --no-pager --no-hostname | cut -c 1-400`

interface HostPlan {
  readonly name: string
  /** Its port on the switch. */
  readonly port: number
  readonly address: string
  readonly root: string
}

export class NetworkHost {
  readonly name: string
  readonly #port: number
  readonly #lan: Switch
  readonly #shared: string
  readonly #machine: CleanMachine
  #address = ''
  /** The address of the container; empty before its first start. */
  webAddress = ''

  private constructor({ name, port }: HostPlan, lan: Switch, shared: string, machine: CleanMachine) {
    this.name = name
    this.#port = port
    this.#lan = lan
    this.#shared = shared
    this.#machine = machine
  }

  /** @param shared is /mnt on all hosts */
  static async boot(plan: HostPlan, lan: Switch, shared: string): Promise<NetworkHost> {
    const { name, port, address, root } = plan
    const home = join(shared, 'homes', name)
    mkdirSync(home, { recursive: true })
    // The hosts have no mirror, and not every kernel has WireGuard.
    copyFileSync(realpathSync('/usr/bin/wireguard-go'), join(home, 'wireguard-go'))
    const host = new NetworkHost(plan, lan, shared, await lan.boot(port, root, shared, address))
    host.#setAddress(address)
    await host.run(
      `
      echo ${name} >/etc/hostname; hostname ${name}
      systemctl stop etcd; rm /etc/systemd/system/multi-user.target.wants/etcd.service
      mv wireguard-go /usr/bin
      ${shellCommand('echo', SCP)} >/usr/bin/scp; chmod +x /usr/bin/scp`.replace(/^ +/gm, ''),
    )
    return host
  }

  get address(): string {
    return this.#address
  }

  /** Runs a script in the home of the host. */
  run(script: string): Promise<string> {
    return this.#machine.run(`cd homes/${this.name}\n${script}`)
  }

  /** Runs a command on a terminal, and answers its question with yes. Resolves with the output, without its colours. */
  async agree(command: string): Promise<string> {
    const onTerminal = shellCommand('script', '--quiet', '--return', '--command', command, '/dev/null')
    // The terminal has echoed the answer before the question.
    return stripVTControlCharacters(await this.run(`echo y | ${onTerminal}`)).replaceAll('[y/N] ', '[y/N] y\n')
  }

  /** Also resolves for a node that is not ready. */
  async status(): Promise<StatusReport> {
    return JSON.parse(await this.run('flannelette status -o json || true'))
  }

  /** Resolves with the command lines of the daemon, of etcd, of its keeper and of wireguard-go. */
  programs(): Promise<string> {
    return this.run("pgrep --list-full --full '^(\\S*/)?(etcd|node|flannelette|wireguard-go)( |$)' || true")
  }

  /** Starts the container with a fixed address, which `podman-network` has printed in `printed`. */
  async startWeb(printed: string): Promise<void> {
    this.webAddress = /addresses from (\S+) on/.exec(printed)![1]!
    const options = `-d --name web --hostname ${this.name} --restart always --network flannelette --ip ${this.webAddress}`
    await this.run(`podman run ${options} docker.io/library/busybox httpd -f`)
  }

  /** Resolves with the names of the hosts whose containers answer this one's. Each must deliver full packets too. */
  async answering(servers: readonly NetworkHost[]): Promise<string[]> {
    const fetch = ({ webAddress }: NetworkHost) =>
      `(get ${webAddress}/page >/dev/null && get ${webAddress}/etc/hostname | xargs) &`
    const script = [
      'pid=$(pgrep --oldest --exact httpd)',
      'get() { nsenter --target $pid --net timeout 2 busybox wget -qO- "http://$1"; }',
      ...servers.map(fetch),
      'wait',
    ]
    return (await this.run(script.join('\n'))).split(/\s+/).filter(Boolean).sort()
  }

  async reboot(address = this.#address): Promise<void> {
    // httpd ignores SIGTERM as process 1, and the shutdown would wait for it.
    await this.run('podman stop --time 0 web')
    await this.#machine.reboot(() => this.#lan.connect(this.#port, address))
    this.#setAddress(address)
  }

  /** The host says goodbye to no peer. */
  async lose(): Promise<void> {
    this.#lan.disconnect(this.#port)
    await this.#machine.cutPower()
  }

  async diagnosis(): Promise<string> {
    const { stdout, stderr } = await this.#machine.attempt(DIAGNOSIS)
    return `===== ${this.name} (${this.#address})\n${stdout}${stderr}`
  }

  #setAddress(address: string): void {
    const link = join(this.#shared, 'homes', address)
    rmSync(link, { force: true })
    symlinkSync(this.name, link)
    this.#address = address
  }
}

/** Waits until each container, at its first address, answers that of each host. */
export async function expectAllAnswer(hosts: readonly NetworkHost[]): Promise<void> {
  const names = hosts.map(({ name }) => name).sort()
  for (const client of hosts) {
    await expect.poll(() => client.answering(hosts), { ...UNTIL, message: `from ${client.name}` }).toEqual(names)
  }
}
