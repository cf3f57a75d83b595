// The rules in a real ufw or firewalld follow the members of the store and firewalld's default zone. Each network begins with
// the last release.
import { copyFileSync } from 'node:fs'
import { expect, type TestContext, test } from 'vitest'
import { requireRelease } from '../../../support/compat/releases.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import type { CleanMachine } from '../../../support/package/clean-machine.ts'
import { GATEWAY, MANAGER_ROOTS, Switch } from '../../../support/package/container-host.ts'
import { MANAGERS } from '../../../support/package/managed-hosts.ts'
import { packageObstacle, packDeb } from '../../../support/package/release.ts'
import { HOST_POLL, JOIN_LINE } from '../../../support/package/web-container.ts'
import { ROOT } from '../../../support/rules/source-tree.ts'

const LIMIT = { timeout: 1_800_000 }
/** A move takes several services of several hosts, one after another. */
const SLOW_POLL = { timeout: 240_000, interval: 2000 }
const UPGRADE = 'dpkg --install new.deb; flannelette status --wait'

/** Resolves with a network of the last release, with one host for each version of Debian. */
async function startHosts(context: TestContext, start: string, versions: readonly (12 | 13)[]) {
  const obstacle = packageObstacle(...Object.values(MANAGER_ROOTS))
  if (obstacle !== null) context.skip(obstacle)
  const shared = temporaryDirectory()
  copyFileSync(await packDeb(requireRelease(context)), `${shared}/old.deb`)
  copyFileSync(await packDeb(ROOT), `${shared}/new.deb`)
  const lan = new Switch()
  const booting = versions.map(async (version, index) => {
    const host = await lan.boot(index + 1, MANAGER_ROOTS[version], shared)
    await host.run(`${start}\ndpkg --install old.deb`)
    return host
  })
  const hosts = await Promise.all(booting)
  const join = JOIN_LINE.exec(await hosts[0]!.run('flannelette init --engine none'))![0]
  for (const host of hosts.slice(1)) await host.run(`${join} --engine none`)
  return hosts
}

async function reaches(host: CleanMachine, address: string, port: number): Promise<boolean> {
  const connect = `require('net').connect(${port}, '${address}', () => process.exit(0)).setTimeout(2000, () => process.exit(1))`
  return (await host.attempt(`/usr/lib/flannelette/node -e "${connect}"`)).exitCode === 0
}

const LISTS = {
  ufw: 'ufw show added',
  firewalld: 'firewall-cmd --list-all-zones; firewall-cmd --permanent --list-all-zones',
}

test.for(['ufw', 'firewalld'] as const)(
  'with %s, only members reach the peer port',
  LIMIT,
  async (firewall, context) => {
    const hosts = await startHosts(context, MANAGERS[firewall].start(), [12, 13, 12])
    const [first, second, third] = hosts as [CleanMachine, CleanMachine, CleanMachine]
    const expectAdmitted = (host: CleanMachine, ...numbers: number[]) => {
      const admitted = async () => {
        const rules = (await host.run(LISTS[firewall])).split('\n').filter((line) => /\b2480\b/.test(line))
        return [...new Set(rules.map((rule) => /192\.0\.2\.[\d/]+/.exec(rule)?.[0]))].sort()
      }
      return expect.poll(admitted, SLOW_POLL).toEqual(numbers.map((number) => `192.0.2.${number}`))
    }
    const addMember = async (host: CleanMachine, number: number) => {
      const printed = await first.run(`flannelette add-member 192.0.2.${number} member${number} 2>&1`)
      expect(printed).not.toContain('closes a port')
      expect(await host.run(`flannelette join --member member${number} 2>&1`)).toContain('a voting member')
    }
    const move = (host: CleanMachine, number: number) =>
      host.run(
        `ip -4 address flush dev eth0; ip address add 192.0.2.${number}/24 dev eth0; ip route replace default via ${GATEWAY}`,
      )
    const expectHealthy = (host: CleanMachine, ...numbers: number[]) => {
      const healthy = async () => {
        const { stdout, stderr } = await host.attempt('flannelette nodes')
        const members = (stdout + stderr).matchAll(/192\.0\.2\.(\d+)\s+\(etcd\s+\S+\s+healthy/g)
        return [...members].map(([, number]) => Number(number)).sort((a, b) => a - b)
      }
      return expect.poll(healthy, SLOW_POLL).toEqual(numbers)
    }

    expect(await reaches(third, '192.0.2.1', 2480)).toBe(true)
    for (const host of hosts) await host.run(UPGRADE)
    await expectAdmitted(first)
    expect(await reaches(third, '192.0.2.1', 2480)).toBe(false)
    expect(await reaches(third, '192.0.2.1', 2479)).toBe(true)
    expect(await first.run('flannelette doctor --verbose || true')).not.toContain('need this port')

    await addMember(second, 2)
    await expectAdmitted(first, 2)
    await expectAdmitted(second, 1)
    expect(await reaches(third, '192.0.2.2', 2480)).toBe(false)

    // Two members have no quorum until the second admits the new address. The second move leads back to its configured endpoint.
    for (const number of [21, 1]) {
      await move(first, number)
      await expectHealthy(first, ...[number, 2].sort((a, b) => a - b))
      await expectAdmitted(second, number)
    }

    await addMember(third, 3)
    await expectAdmitted(second, 1, 3)
    await move(third, 23)
    await expectHealthy(first, 1, 2, 23)
    await expectAdmitted(first, 2, 23)
    await first.run('flannelette backup three.backup')

    await third.run('flannelette leave --member-only --yes')
    await expectAdmitted(first, 2)
    await expectAdmitted(third)

    for (const host of [first, second]) await host.run('systemctl stop flannelette-etcd-keeper flannelette-etcd')
    await first.run('flannelette init --restore three.backup --yes')
    await expectAdmitted(first)
  },
)

test.for(['ufw', 'firewalld'] as const)(
  'with %s, the service runs only after a change',
  LIMIT,
  async (firewall, context) => {
    const host = (await startHosts(context, MANAGERS[firewall].start(), [firewall === 'ufw' ? 12 : 13]))[0]!
    const waiting = [
      'flannelette-firewall.path',
      ...(firewall === 'ufw' ? [] : ['flannelette-firewall-monitor.service']),
    ]
    const expectUnitsAfter = async (script: string, units: readonly string[]) => {
      await host.run(script)
      const list = "systemctl list-units --plain --no-legend 'flannelette-firewall*' | cut -d ' ' -f 1"
      const active = async () => (await host.run(list)).split('\n').filter(Boolean).sort()
      await expect.poll(active, { ...HOST_POLL, message: script }).toEqual(units.toSorted())
    }
    const lastRun = () => host.run('systemctl show --value -p ExecMainStartTimestampMonotonic flannelette-firewall')

    await expectUnitsAfter(UPGRADE, waiting)
    const before = await lastRun()
    await host.run('ip link add br-new type bridge')
    await expect.poll(lastRun, HOST_POLL).not.toBe(before)
    expect(await host.run('flannelette init 2>&1')).not.toContain('flannelette-firewall')
    await expectUnitsAfter('systemctl stop flannelette-firewall', [])
    await expectUnitsAfter('systemctl start flannelette-firewall', waiting)
    await expectUnitsAfter('dpkg --install old.deb; flannelette status --wait', ['flannelette-firewall.service'])
    await expectUnitsAfter(UPGRADE, waiting)
    await expectUnitsAfter('flannelette init --no-firewall', [])
    await expectUnitsAfter('flannelette init --firewall', waiting)
    await expectUnitsAfter('flannelette leave --yes --delete-store', [])
    await host.run('test ! -e /run/flannelette/firewall-due')
  },
)

test("the copy of firewalld's default zone follows each change", LIMIT, async (context) => {
  const start = `${MANAGERS.firewalld.start()}
    firewall-cmd --permanent --add-port=9000-9001/tcp; firewall-cmd --reload
    for port in 80 9000 9001 9002 9003; do systemd-run busybox httpd -f -p $port; done`
  const hosts = await startHosts(context, start, [12, 13])
  const addresses = await Promise.all(
    hosts.map(async (host) => /inet ([\d.]+)/.exec(await host.run('ip -4 address show flannel.1'))![1]!),
  )
  const onBoth = (script: string) => Promise.all(hosts.map((host) => host.run(script)))
  const expectOpenAfter = async (script: string, ports: readonly number[]) => {
    await onBoth(script)
    for (const [index, address] of addresses.entries()) {
      const open = async () => {
        const all = [80, 9000, 9001, 9002, 9003]
        const isOpen = await Promise.all(all.map((port) => reaches(hosts[1 - index]!, address, port)))
        return all.filter((_, at) => isOpen[at])
      }
      await expect.poll(open, { ...HOST_POLL, message: `host${index + 1} after ${script}` }).toEqual(ports)
    }
  }
  const lasting = (options: string) => `firewall-cmd --permanent ${options}; firewall-cmd --reload`
  const deny = `-rich-rule='rule family=ipv4 source address=10.244.0.0/16 port port=9001 protocol=tcp reject'`

  await expectOpenAfter(lasting('--remove-port=9000/tcp'), [9000, 9001])
  await expectOpenAfter(UPGRADE, [9001])
  await expectOpenAfter('firewall-cmd --add-service=http', [80, 9001])
  await expectOpenAfter(`firewall-cmd --add${deny}`, [80])
  await expectOpenAfter(`firewall-cmd --remove${deny}`, [80, 9001])
  await expectOpenAfter(lasting('--add-port=9002/tcp'), [9001, 9002])
  await expectOpenAfter(lasting('--zone=flannelette --add-port=9003/tcp'), [9001, 9002, 9003])
  await expectOpenAfter('firewall-cmd --remove-port=9001/tcp', [9002, 9003])
  await expectOpenAfter('firewall-cmd --set-default-zone=block', [9003])

  // firewalld must list each copy as it was written. Otherwise each update would cause the next one.
  await expectOpenAfter(
    ['--add-protocol=igmp', '--add-source-port=68/udp', '--add-port=9000/tcp']
      .map((option) => `firewall-cmd ${option}`)
      .join('\n'),
    [9000, 9003],
  )
  for (const listed of await onBoth('firewall-cmd --zone=flannelette --list-rich-rules')) {
    expect(listed).toContain('rule priority="24800" protocol value="igmp" accept')
    expect(listed).toContain('rule priority="24800" source-port port="68" protocol="udp" accept')
    expect(listed).toContain('rule priority="24800" port port="9000" protocol="tcp" accept')
    expect(listed).toContain('rule priority="24999" family="ipv4" source address="127.0.0.1" drop')
  }
})
