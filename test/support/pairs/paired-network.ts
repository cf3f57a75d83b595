// One network of the test of all pairs, set up as the manual says. host1 runs the database, and host2 the other services.
import { copyFileSync, cpSync } from 'node:fs'
import { basename, join } from 'node:path'
import { expect } from 'vitest'
import { TaskPage } from '../docs/task-page.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { GATEWAY, startDocker } from '../package/container-host.ts'
import { nameServerOf } from '../package/names-recipe.ts'
import { packDeb } from '../package/release.ts'
import { composeUp, containerOf, packNginx, prepareShop } from '../package/shop.ts'
import { BUSYBOX_IMAGE, HOST_POLL, JOIN_LINE } from '../package/web-container.ts'
import { ROOT } from '../rules/source-tree.ts'
import { type Resident, residentOf } from './already-there.ts'
import type { NetworkPlan } from './choices.ts'
import { Internet, type Outlet } from './internet.ts'
import { Owner } from './owner.ts'
import { SERVICE_PACKAGES, SiteHost } from './site-host.ts'
import { captureAtRouter, Stranger } from './stranger.ts'

const IPV6_NETWORK = 'fd00:10:244::/48'
const IPV4_NETWORK = '10.244.0.0/16'
const UNLEASED = ['10.244.0.99', 'fd00:10:244::99']
const BYSTANDER = 'bystander'
const STORE_PORT = 2479
const WIREGUARD_PORTS = { ipv4: 51820, ipv6: 51821 }
/** No rule of the owner opens it. */
const CLOSED_PORT = 9000

/** Returns the outlet of each host by its name, the first host first. */
function outletsOf({ backend, alreadyThere }: NetworkPlan, internet: Internet): Record<string, Outlet> {
  const isBehindNat = alreadyThere === '1:1 NAT'
  if (backend === 'hub') {
    const vps = isBehindNat ? internet.addCloudServer() : internet.addServer()
    return { vps, host1: internet.addHome()[0], host2: internet.addHome()[0] }
  }
  const [host1, host2] = isBehindNat ? [internet.addCloudServer(), internet.addServer()] : internet.addHome()
  return { host1, host2 }
}

async function shareFiles({ debian }: NetworkPlan): Promise<string> {
  const shared = temporaryDirectory()
  const deb = await packDeb(ROOT)
  copyFileSync(deb, join(shared, basename(deb)))
  await packNginx(shared)
  for (const version of new Set(debian)) {
    const folder = SERVICE_PACKAGES[version]
    const filter = (path: string) => path === folder || /\/(dnsmasq|runit-helper|wireguard)[^/]*\.deb$/.test(path)
    cpSync(folder, join(shared, String(version)), { recursive: true, filter })
  }
  return shared
}

/** `apt-get` needs a mirror. */
const withoutApt = (commands: string): string => commands.replace(/^apt-get .*\n?/gm, '')

const lookUp = (type: string, name: string): string =>
  `busybox nslookup -type=${type} ${name} | busybox sed -n "/^Name/,$ s/^Address: //p"`

export class PairedNetwork {
  /** The first host first. */
  readonly hosts: readonly SiteHost[]
  readonly owner: Owner
  readonly #plan: NetworkPlan
  readonly #resident: Resident | null
  /** The hosts of the database and of the web server. They have the resident. */
  readonly #workers: readonly [SiteHost, SiteHost]
  readonly #started = new Set<SiteHost>()

  private constructor(plan: NetworkPlan, hosts: SiteHost[], resident: Resident | null) {
    this.hosts = hosts
    this.owner = new Owner(hosts)
    this.#plan = plan
    this.#resident = resident
    this.#workers = [hosts.at(-2)!, hosts.at(-1)!]
  }

  /** Resolves with the hosts as they were before flannelette. */
  static async boot(plan: NetworkPlan): Promise<PairedNetwork> {
    const shared = await shareFiles(plan)
    const internet = new Internet(plan.families !== 'IPv4')
    const resident = await residentOf(plan, internet)
    const boots = Object.entries(outletsOf(plan, internet)).map(async ([name, outlet]) => {
      const debian = plan.debian[name === 'host1' ? 0 : 1]
      const host = await SiteHost.boot({ name, debian, firewall: plan.firewall, outlet }, shared)
      if (name === 'vps') return host
      await resident?.install(host)
      if (plan.engine === 'docker') await startDocker(host.machine)
      await prepareShop(host.machine, plan.engine)
      return host
    })
    return new PairedNetwork(plan, await Promise.all(boots), resident)
  }

  get #hasIpv6(): boolean {
    return this.#plan.families !== 'IPv4'
  }

  get #usesWireguard(): boolean {
    return this.#plan.backend === 'wireguard' || this.#plan.backend === 'hub'
  }

  async onAll<Result>(action: (host: SiteHost) => Promise<Result>): Promise<Result[]> {
    return Promise.all(this.hosts.map(action))
  }

  async setUp(): Promise<void> {
    const wireguard = this.#usesWireguard ? ['wireguard-tools', 'wireguard-go'] : []
    await this.onAll((host) => host.install('flannelette', ...wireguard))
    const joinLine = await this.#createNetwork()
    for (const host of this.hosts.slice(1)) await this.owner.type(host, joinLine)
  }

  /** Resolves with the command for the other hosts. */
  async #createNetwork(): Promise<string> {
    const { backend, alreadyThere } = this.#plan
    const first = this.hosts[0]!
    const isBehindNat = alreadyThere === '1:1 NAT'
    if (backend === 'hub') {
      // The manual tells the owner to open these ports.
      await first.openPort('tcp', STORE_PORT)
      await first.openPort('udp', WIREGUARD_PORTS.ipv4)
      if (this.#hasIpv6) await first.openPort('udp', WIREGUARD_PORTS.ipv6)
    }

    const commands = {
      vxlan: 'flannelette init',
      DirectRouting: 'flannelette init\nflannelette network set Backend.DirectRouting=true',
      wireguard: 'flannelette init --backend wireguard',
      hub: withoutApt(new TaskPage('docs/two-homes.md').commands('Hosts behind NAT', 2)),
    }
    const [init, ...changes] = commands[backend].split('\n')
    const flags = [
      ...(this.#hasIpv6 ? ['--ipv6-network', IPV6_NETWORK] : []),
      ...(isBehindNat ? ['--public-ip', first.outlet.publicAddress] : []),
    ]
    const printed = await this.owner.type(first, [init, ...flags].join(' '))
    for (const change of changes) await this.owner.type(first, change)
    return JOIN_LINE.exec(printed)![0]
  }

  /** Starts the containers that have not started yet. If one fails, doctor has to say why. */
  async startApplication(): Promise<void> {
    const starts = this.#workers.map(async (host, index) => {
      if (this.#started.has(host)) return
      const { exitCode } = await this.owner.attempt(host, composeUp(index + 1, this.#plan.engine))
      if (exitCode === 0) this.#started.add(host)
    })
    await Promise.all(starts)
  }

  /** A visitor on the LAN gets a count from the database, and a container resolves all other names as its host does. */
  async expectApplication(): Promise<void> {
    const [, web] = this.#workers
    expect(await web.askFromLan('wget', '-qO-', `http://${web.outlet.address}:8080/`)).toMatch(/^visit \d+/)
    // Only the name with a host has the container's own addresses.
    const name = `db.shop.host1.internal ${await nameServerOf(web.machine)}`
    for (const type of this.#hasIpv6 ? ['a', 'aaaa'] : ['a']) {
      const response = await this.#runInApp(`printf "PING\\nQUIT\\n" | busybox nc $(${lookUp(type, name)}) 6379`)
      expect(response, `the database at the address of its record ${type.toUpperCase()}`).toContain('PONG')
    }
    await this.#expectOutsideName('while the name service runs')
  }

  async expectOutsideNameWithoutService(): Promise<void> {
    const [, { machine }] = this.#workers
    await machine.run('systemctl stop flannelette-names')
    await this.#expectOutsideName('while the name service is stopped')
    await machine.run('systemctl start flannelette-names')
  }

  async #expectOutsideName(when: string): Promise<void> {
    const { name, address } = this.#resident?.privateName ?? { name: 'outside.test', address: GATEWAY }
    // A forwarder may try all its servers once, and only then settle on the wrong one.
    const addresses = await this.#runInApp(Array(3).fill(lookUp('a', name)).join('\n'))
    expect(addresses.split('\n'), `${name} in a container ${when}`).toEqual([address, address, address])
  }

  #runInApp(script: string): Promise<string> {
    const { engine } = this.#plan
    const enter = `${engine} exec ${containerOf('app', engine)}`
    return this.#workers[1].machine.run(`${enter} busybox timeout 20 sh -ec '${script}' 2>&1 || true`)
  }

  async expectResidents(): Promise<void> {
    for (const host of this.#workers) await this.#resident?.expectWorking(host)
  }

  /** Starts a container on the engine's default network, which has nothing to do with flannelette. */
  async startBystander(): Promise<void> {
    await this.#workers[0].machine.run(
      `${this.#plan.engine} run -d --restart always --name ${BYSTANDER} ${BUSYBOX_IMAGE} httpd -f -h /`,
    )
  }

  /** Resolves with a function that ends the captures, and fails if a router has seen an address of a pod. */
  async watchRouters(): Promise<() => Promise<void>> {
    const captures = await this.onAll(({ outlet }) =>
      captureAtRouter(outlet, [IPV4_NETWORK, ...(this.#hasIpv6 ? [IPV6_NETWORK] : [])]),
    )
    return async () => {
      const frames = (await Promise.all(captures.map((capture) => capture.stop()))).flat()
      const seen = frames.map((frame) => Buffer.from(frame.subarray(14, 70)).toString('hex'))
      expect(seen, 'packets of pods at a router').toEqual([])
    }
  }

  /** A stranger on the link of any host reaches the published port of the web server, and no container by its address. */
  async expectClosed(): Promise<void> {
    const [database, web] = this.#workers
    const { engine } = this.#plan
    const addressesOn = async ({ machine }: SiteHost, filter = '') => {
      const format = '{{range .NetworkSettings.Networks}}{{.IPAddress}} {{.GlobalIPv6Address}} {{end}}'
      const text = await machine.run(`${engine} inspect --format '${format}' $(${engine} ps --quiet ${filter})`)
      return text.match(/\S+/g)!
    }
    const bystander = await addressesOn(database, `--filter name=${BYSTANDER}`)
    const redis = (await addressesOn(database)).filter((address) => !bystander.includes(address))
    const servers = [
      ...bystander.map((address) => [address, 80] as const),
      ...redis.map((address) => [address, 6379] as const),
      ...(await addressesOn(web)).map((address) => [address, 80] as const),
    ]
    expect(await database.machine.run(`timeout 20 busybox wget -qO- http://${bystander[0]}/page | wc -l`)).toBe('5000')
    await this.onAll(async (host) => {
      const stranger = new Stranger(host.outlet)
      if (host === web)
        await expect.poll(() => stranger.fetch(`http://${web.outlet.address}:8080/`), HOST_POLL).toMatch(/^visit/)
      await stranger.expectNoResponse(servers.filter(([address]) => host === database || !bystander.includes(address)))
    })
    // No lease has these addresses, so the host must not send them to its router either.
    const pings = UNLEASED.map((address) => `busybox ping -c 1 -W 1 ${address}`).join('; ')
    await web.machine.attempt(`set +e; ${pings}; ${engine} exec ${containerOf('app', engine)} sh -c '${pings}'`)
  }

  /** No step may have switched the firewall off, or opened the host to its link. */
  async expectFirewalls(): Promise<void> {
    await this.onAll(async (host) => {
      const url = `http://${host.outlet.address}:${CLOSED_PORT}/etc/hostname`
      await host.machine.run(`systemd-run busybox httpd -f -h / -p ${CLOSED_PORT}`)
      await expect.poll(() => host.machine.run(`busybox wget -qO- ${url}`), { interval: 500 }).toBe(host.name)
      const isOpen = (await host.askFromLan('wget', '-qO-', url)).trim() === host.name
      expect(isOpen, `port ${CLOSED_PORT} of ${host.name} is open`).toBe(this.#plan.firewall === 'no firewall')
    })
  }
}
