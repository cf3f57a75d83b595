// Hosts that run the application of docs/containers.md. Their owner types the manual, and the firewall rules that are printed.
import { copyFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import type { CleanMachine } from './clean-machine.ts'
import { MANAGER_ROOTS, Switch, startDocker } from './container-host.ts'
import { MANAGERS, typeRules } from './managed-hosts.ts'
import { containersStep, containersYaml, HOST_POLL } from './web-container.ts'

const SECTION = 'An application with Compose'
const EXAMPLE_ADDRESS = '10.244.1.192'

/** The hosts reach no registry, so Debian's redis gets the name of the official image. */
export const importRedis = (engine: string): string => `
mkdir -p /tmp/redis/data
cp --parents --dereference /usr/bin/redis-server $(ldd /usr/bin/redis-server | grep -o '/\\S*') /tmp/redis
tar -c -C /tmp/redis . | ${engine} import --change 'ENV PATH=/usr/bin' --change 'WORKDIR /data' - docker.io/library/redis`

/** Each installation has its own machine ID. */
export const NEW_MACHINE = `
systemd-id128 new >/etc/machine-id
systemctl restart systemd-journald`

const PREPARE = `
systemctl disable --now etcd
install wireguard-go /usr/bin`

export const INSTALLATIONS = {
  '.deb': `${PREPARE}\ndpkg --install flannelette_*.deb`,
  tarball: `${PREPARE}\ntar -xzf flannelette-*.tar.gz -C /tmp\n/tmp/flannelette-*/install`,
}

export interface ComposeHostPlan {
  readonly debian: keyof typeof MANAGER_ROOTS
  readonly firewall?: 'ufw' | 'firewalld'
}

/** Runs a command, and the rules that it prints. Resolves with its output. */
export async function runWithRules(host: CleanMachine, command: string): Promise<string> {
  const printed = await host.run(`exec 2>&1; ${command}`)
  await typeRules(host, printed)
  return printed
}

/** Returns the commands of the manual that start redis on host 1, or the web front on host 2. */
export function composeUp(number: number, engine: string, debian: number, flags = ''): string {
  const up = containersStep(SECTION, number).replace(' -d ', ` -d ${flags} `)
  return engine === 'podman' && debian === 12 ? containersStep(SECTION, 0) + up : up.replace('docker', engine)
}

/** Returns a Compose file of the manual, with this address for redis. */
export function composeFile(fixedAddress: string, example = containersYaml(SECTION)): string {
  return example.replaceAll(EXAMPLE_ADDRESS, fixedAddress)
}

/** Hosts are numbered by their port on the switch. Host 1 runs redis, and host 2 the web front. */
export class ComposeSite {
  readonly lan = new Switch()
  readonly #engine: 'docker' | 'podman'
  readonly #plans: readonly ComposeHostPlan[]
  readonly #shared: string
  readonly #machines = new Map<number, CleanMachine>()
  readonly #addresses = new Map<number, string | undefined>()
  #visits = 0

  /** @param shared holds the packages */
  constructor(engine: 'docker' | 'podman', plans: readonly ComposeHostPlan[], shared: string) {
    this.#engine = engine
    this.#plans = plans
    this.#shared = shared
    copyFileSync('/usr/bin/wireguard-go', join(shared, 'wireguard-go'))
  }

  host(number: number): CleanMachine {
    return this.#machines.get(number)!
  }

  /** Boots a host from a fresh disk, and installs the package. */
  async install(number: number, installation = INSTALLATIONS['.deb']): Promise<CleanMachine> {
    const { debian, firewall } = this.#plans[number - 1]!
    const host = await this.lan.boot(number, MANAGER_ROOTS[debian], this.#shared, this.#addresses.get(number))
    this.#machines.set(number, host)
    await host.run(`${NEW_MACHINE}\n${installation}`)
    if (firewall !== undefined) await host.run(MANAGERS[firewall].start())
    if (this.#engine === 'docker' && number <= 2) await startDocker(host)
    if (number === 1) {
      await host.run(importRedis(this.#engine))
      this.#visits = 0
    }
    return host
  }

  async reboot(number: number, address = this.#addresses.get(number)): Promise<void> {
    this.#addresses.set(number, address)
    await this.host(number).reboot(() => this.lan.connect(number, address))
  }

  async cyclePower(number: number): Promise<void> {
    await this.host(number).cyclePower(() => this.lan.connect(number, this.#addresses.get(number)))
  }

  /** Resolves with the first fixed address of the host. */
  async createNetwork(number: number, flags = ''): Promise<string> {
    const printed = await runWithRules(this.host(number), `flannelette ${this.#engine}-network ${flags}`)
    return /^(\S+) to \S+ are kept/m.exec(printed)![1]!
  }

  writeComposeFile(fixedAddress: string, example?: string): void {
    writeFileSync(join(this.#shared, 'compose.yaml'), composeFile(fixedAddress, example))
  }

  async startService(number: number, flags = ''): Promise<void> {
    await this.host(number).run(composeUp(number, this.#engine, this.#plans[number - 1]!.debian, flags))
  }

  async expectNextVisit(when: string): Promise<void> {
    const visit = async () =>
      Number(/^visit (\d+)/.exec(await this.host(1).run(`timeout 5 busybox ${containersStep(SECTION, 3)}`))?.[1])
    await expect.poll(visit, { ...HOST_POLL, timeout: 180_000, message: when }).toBeGreaterThan(0)
    const count = await visit()
    expect(count, when).toBeGreaterThan(this.#visits)
    this.#visits = count
  }
}
