// A network that the package of 0.11.0 has set up with its shared token is upgraded host by host, while all containers ping each
// other. Three hosts run a member of the store. The fourth comes last, so that the others can be rolled back with their own logins.
// @module-tag debian-etcd
import { copyFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { STORE_DIRECTORY } from '../../../src/setup/etcd/layout.ts'
import { requireRelease } from '../../support/compat/releases.ts'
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
const SHARED = '/mnt/shared-credentials'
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
    expect(join).toContain('FLT1_')
    for (const host of [second, third]) {
      await first.run(`flannelette add-member ${host.address} /mnt/member`)
      await host.run(`${join} --member /mnt/member`)
    }
    await last.run(isLastInvited ? JOIN_LINE.exec(await first.run(`flannelette invite ${last.name}`))![0] : join)
    await second.run(keepCredentials(SHARED))
    await Promise.all(this.#hosts.map(async (host) => host.startWeb(await host.run('flannelette podman-network'))))
    await expectAllAnswer(this.#hosts)
    this.#pings = await PingStreams.start(this.#hosts)
  }

  /** @param remaining the hosts that `doctor` must then list */
  upgrade(host: NetworkHost, remaining: readonly NetworkHost[]): Promise<void> {
    return this.step(`the upgrade of ${host.name}`, async () => {
      expect(await host.run(install('head.deb'))).not.toContain('flannelette:')
      await expect.poll(() => this.#listedBy(host), UNTIL).toEqual(remaining.map(({ name }) => name))
      await this.expectHealthy(host)
    })
  }

  /** A rollback restarts the daemon. */
  rollBack(host: NetworkHost): Promise<void> {
    const perform = async (): Promise<void> => {
      await host.run(install('release.deb'))
      expect(await host.run('flannelette --version')).toBe('0.11.0')
      expect(await host.run('systemctl is-active flannelette-login || true')).toBe('inactive')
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

  async expectSharedLoginValid(): Promise<void> {
    await expect.poll(() => this.membersOpenTo(SHARED), UNTIL).toBe(3)
    expect(await this.readWithLogin(SHARED)).toContain('"Network"')
  }

  async expectSharedLoginRetired(hosts: readonly NetworkHost[]): Promise<void> {
    // A member that restarts answers nobody, so the same round asks with a valid certificate before and after.
    const openTo = async () => [
      await this.membersOpenTo(OWN),
      await this.membersOpenTo(SHARED),
      await this.membersOpenTo(OWN),
    ]
    await expect.poll(openTo, UNTIL).toEqual([3, 0, 3])
    expect(await this.readWithLogin(SHARED)).toContain('authentication failed')
    expect(await this.#first.run(`cat ${STORE_DIRECTORY}/store.json`)).not.toMatch(/clientSeed|joinPassword/)
    for (const host of hosts) {
      await host.run('flannelette status --wait --for healthy --timeout 2m')
      await this.expectHealthy(host)
      const traces =
        'grep -rl flannelette-login /etc/flannelette; find /etc -name "flannelette-login*" -o -name "*.key.new"'
      await expect
        .poll(() => host.run(`set +e; ${traces}; systemctl --failed --no-legend list-units 'flannel*'`), UNTIL)
        .toBe('')
      expect(await this.#listedBy(host)).toEqual([])
    }
  }

  endPingsOf(host: NetworkHost): void {
    this.#pings?.forget(host)
  }

  async #listedBy(host: NetworkHost): Promise<string[]> {
    const printed = (await host.run('flannelette doctor 2>&1 || true')).replace(/\s+/g, ' ')
    const list = /the shared login is still in use by (.*?), so /.exec(printed)?.[1] ?? ''
    return (list.match(/host\d/g) ?? []).sort()
  }
}

test.for([
  { debian: 12, flags: '', isLastInvited: false },
  { debian: 13, flags: '--backend wireguard', isLastInvited: true },
] as const)(
  'on Debian $debian, the hosts of 0.11.0 get their own logins without losing a ping',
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
    await network.step('the setup with 0.11.0', () => network.setUp(flags, isLastInvited))

    // No host gets a certificate while a member would refuse it.
    await network.upgrade(second, hosts)
    await network.upgrade(first, hosts)
    await network.rollBack(second)
    await network.upgrade(second, hosts)
    await network.upgrade(third, [last])

    // These hosts have their own logins now.
    for (const host of [third, first]) {
      await network.rollBack(host)
      await network.upgrade(host, [last])
    }
    await network.step('the use of the shared login', () => network.expectSharedLoginValid())
    await network.upgrade(last, [])
    await network.step('the retirement', () => network.expectSharedLoginRetired(hosts))
    await network.rollBack(second)
    await network.upgrade(second, [])
    await network.rollBack(first)
    expect(await first.run('flannelette token 2>&1 || true')).toContain('Install that version again')
    await network.upgrade(first, [])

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
      const printed = await first.run(`flannelette remove-node ${last.name} --yes 2>&1`)
      expect(printed).toContain('restarted the store')
      expect(printed).toContain(`${last.name} is removed, and its login is no longer valid.`)
      await expectExpelled()
    })

    await network.step('a reboot of all hosts', async () => {
      for (const host of members) network.endPingsOf(host)
      await Promise.all(hosts.map((host) => host.reboot()))
      await expectAllAnswer(members)
      await network.expectSharedLoginRetired(members)
      await expectExpelled()
    })
  },
)
