// A network that the package of the oldest peer has set up is upgraded and rolled back host by host, while all containers ping
// each other. Three of its four hosts run a member of the store.
// @module-tag debian-etcd
import { copyFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { OLDEST_PEER, requireRelease } from '../../support/compat/releases.ts'
import { etcdFolder } from '../../support/etcd/etcd-versions.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { CONTAINER_ROOTS, Switch } from '../../support/package/container-host.ts'
import { expectAllAnswer, NetworkHost, UNTIL } from '../../support/package/network-host.ts'
import { PingStreams } from '../../support/package/ping-streams.ts'
import { packageObstacle, packDeb } from '../../support/package/release.ts'
import { JOIN_LINE } from '../../support/package/web-container.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

const install = (file: string): string =>
  `dpkg -i --force-confold /mnt/${file} 2>&1; flannelette status --wait --for ready --timeout 2m >/dev/null`
/** Copies the certificate and the login of a host into a folder. */
const keepCredentials = (folder: string): string =>
  `mkdir ${folder}; cp /etc/flannelette/{ca.pem,client.pem,client.key} /etc/default/flannelette ${folder}`
const OWN = '/etc/flannelette'

class Upgrade {
  readonly #hosts: readonly NetworkHost[]
  readonly #first: NetworkHost
  readonly #members: readonly NetworkHost[]
  #pings: PingStreams | null = null

  constructor(hosts: readonly NetworkHost[]) {
    this.#hosts = hosts
    this.#first = hosts[0]!
    this.#members = hosts.slice(0, 3)
  }

  /**
   * Runs a step, in which no ping may be lost. A failure prints the status and the journal of each host.
   * @param interrupted a host whose daemon the step stops
   */
  async step(name: string, perform: () => Promise<unknown>, interrupted?: NetworkHost): Promise<void> {
    try {
      await perform()
      const counts = (await this.#pings?.count()) ?? []
      const total = (field: 'sent' | 'lost') => counts.reduce((sum, count) => sum + count[field], 0)
      console.log(`${new Date().toISOString()} ${name}: ${total('sent')} pings, ${total('lost')} lost`)
      const losses = counts.filter(({ client, server, lost }) => lost > 0 && ![client, server].includes(interrupted!))
      expect(losses.map(({ client, server, lost }) => `${lost} from ${client.name} to ${server.name}`)).toEqual([])
    } catch (cause) {
      for (const host of this.#hosts) console.log(await host.diagnosis())
      throw new Error(`the step "${name}" has failed`, { cause })
    }
  }

  async setUp(flags: string, isLastInvited: boolean): Promise<void> {
    const [first, second, third, last] = this.#hosts as [NetworkHost, NetworkHost, NetworkHost, NetworkHost]
    await Promise.all(this.#hosts.map((host) => host.run('dpkg -i /mnt/release.deb')))
    const join = JOIN_LINE.exec(await first.run(`flannelette init ${flags}`))![0]
    for (const host of [second, third]) {
      await first.run(`flannelette add-member ${host.address} /mnt/member`)
      await host.run(`${join} --member /mnt/member`)
    }
    await last.run(isLastInvited ? JOIN_LINE.exec(await first.run(`flannelette invite ${last.name}`))![0] : join)
    await Promise.all(this.#hosts.map(async (host) => host.startWeb(await host.run('flannelette podman-network'))))
    await expectAllAnswer(this.#hosts)
    this.#pings = await PingStreams.start(this.#hosts)
  }

  upgrade(host: NetworkHost): Promise<void> {
    return this.step(`the upgrade of ${host.name}`, async () => {
      expect(await host.run(install('head.deb'))).not.toContain('flannelette:')
      await this.expectHealthy(host)
    })
  }

  /** A rollback restarts the daemon. */
  rollBack(host: NetworkHost): Promise<void> {
    const perform = async (): Promise<void> => {
      await host.run(install('release.deb'))
      expect(await host.run('flannelette --version')).toBe(OLDEST_PEER.version)
      await this.expectHealthy(host)
    }
    return this.step(`the rollback of ${host.name}`, perform, host)
  }

  async expectHealthy(host: NetworkHost): Promise<void> {
    await expect.poll(async () => (await host.status()).status.store.reachable, UNTIL).toBe(true)
    const states = async () => (await host.status()).storeHealth?.members.map(({ state }) => state)
    await expect.poll(states, { ...UNTIL, message: host.name }).toEqual(['healthy', 'healthy', 'healthy'])
  }

  /** Resolves with the number of members that answer a client with the certificate in this folder. */
  async membersOpenTo(folder: string): Promise<number> {
    const ask = ({ address }: NetworkHost) => `printf 'GET /version HTTP/1.0\\r\\n\\r\\n' |
      timeout 10 openssl s_client -quiet -connect ${address}:2479 -cert ${folder}/client.pem -key ${folder}/client.key || true`
    return (await this.#first.run(this.#members.map(ask).join('\n'))).match(/"etcdserver"/g)?.length ?? 0
  }

  /** Resolves with what etcdctl prints when it reads the network config with the login in this folder, and a valid certificate. */
  readWithLogin(folder: string): Promise<string> {
    return this.#first.run(`. ${folder}/flannelette
      /mnt/etcdctl --endpoints https://${this.#first.address}:2479 --dial-timeout 20s --command-timeout 20s \\
        --cacert ${OWN}/ca.pem --cert ${OWN}/client.pem --key ${OWN}/client.key \\
        --user "$FLANNELETTE_ETCD_USERNAME:$FLANNELETTE_ETCD_PASSWORD" get /coreos.com/network/config 2>&1 || true`)
  }

  async expectSettled(hosts: readonly NetworkHost[]): Promise<void> {
    for (const host of hosts) {
      await host.run('flannelette status --wait --for healthy --timeout 2m')
      await this.expectHealthy(host)
      expect(await host.run("systemctl --failed --no-legend list-units 'flannel*'")).toBe('')
    }
  }

  etcdProcesses(): Promise<string[]> {
    return Promise.all(this.#members.map((host) => host.run('systemctl show --value -p MainPID flannelette-etcd')))
  }

  /** Only the gate listens for other hosts, as a user who owns nothing. */
  async expectGate(host: NetworkHost): Promise<void> {
    const listener = () => host.run("ps -o uid= -p $(ss -Hltnp 'sport = 2479' | grep -oP 'pid=\\K\\d+') || true")
    await expect.poll(listener, UNTIL).toMatch(/^\s*65533$/)
    expect(await host.run("ss -Hltn 'sport = 2481'")).toMatch(/^LISTEN +\d+ +\d+ +127\.0\.0\.1:2481 [^\n]*$/)
  }

  endPingsOf(host: NetworkHost): void {
    this.#pings?.forget(host)
  }
}

test.for([
  { debian: 12, flags: '', isLastInvited: false },
  { debian: 13, flags: '--backend wireguard', isLastInvited: true },
] as const)(
  'on Debian $debian, the hosts upgrade one by one without losing a ping, and can roll back',
  { timeout: 2_700_000 },
  async ({ debian, flags, isLastInvited }, context) => {
    const root = CONTAINER_ROOTS[debian]
    const obstacle = packageObstacle(root)
    if (obstacle !== null) context.skip(obstacle)
    const shared = temporaryDirectory()
    copyFileSync(await packDeb(requireRelease(context)), `${shared}/release.deb`)
    copyFileSync(await packDeb(ROOT), `${shared}/head.deb`)
    copyFileSync(`${etcdFolder('3.4')}/etcdctl`, `${shared}/etcdctl`)
    const lan = new Switch()
    const boot = (port: number) =>
      NetworkHost.boot({ name: `host${port}`, port, address: `192.0.2.${port}`, root }, lan, shared)
    const hosts = await Promise.all([boot(1), boot(2), boot(3), boot(4)])
    const [first, second, third, last] = hosts
    const members = [first, second, third]
    const network = new Upgrade(hosts)
    await network.step('the setup', () => network.setUp(flags, isLastInvited))

    for (const host of [second, first]) await network.upgrade(host)
    for (const host of [second, first]) await network.expectGate(host)
    for (const host of [second, first]) await network.rollBack(host)
    for (const host of hosts) await network.upgrade(host)
    await network.step('the end of the upgrade', () => network.expectSettled(hosts))

    await network.step('kills of the keepers and their gates', async () => {
      for (const host of members) {
        await network.expectGate(host)
        await host.run('systemctl kill --signal KILL flannelette-etcd-keeper')
      }
      for (const host of members) await network.expectGate(host)
      await network.expectSettled(hosts)
    })

    const removed = '/mnt/removed-credentials'
    const expectExpelled = async (): Promise<void> => {
      await expect.poll(() => last.answering(hosts), UNTIL).toEqual([last.name])
      expect([await network.membersOpenTo(OWN), await network.membersOpenTo(removed)]).toEqual([3, 0])
      expect(await network.readWithLogin(removed)).toContain('authentication failed')
      await expect.poll(async () => (await last.status()).warnings.join('\n'), UNTIL).toContain('flannelette leave')
      expect(await third.run('flannelette nodes')).not.toContain(last.name)
    }
    await network.step('the removal of a running host', async () => {
      await last.run(keepCredentials(removed))
      expect(await network.membersOpenTo(removed)).toBe(3)
      network.endPingsOf(last)
      const processes = await network.etcdProcesses()
      const printed = await first.run(`flannelette remove-node ${last.name} --yes 2>&1`)
      expect(await network.etcdProcesses()).toEqual(processes)
      expect(printed).toContain(`${last.name} is removed, and its login is no longer valid.`)
      await expectExpelled()
    })

    await network.step('a reboot of all hosts', async () => {
      for (const host of members) network.endPingsOf(host)
      await Promise.all(hosts.map((host) => host.reboot()))
      await expectAllAnswer(members)
      await network.expectSettled(members)
      await expectExpelled()
    })
  },
)
