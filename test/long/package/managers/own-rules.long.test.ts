// `init` and `join` with their defaults, under a real ufw or firewalld. The operator types no rule and creates no network.
import { expect, test } from 'vitest'
import { DEFAULT_STORE_PORT } from '../../../../src/setup/etcd/layout.ts'
import {
  expectClosedService,
  expectTraffic,
  MANAGERS,
  type ManagedHost,
  startManagedHosts,
} from '../../../support/package/managed-hosts.ts'
import { HOST_POLL } from '../../../support/package/web-container.ts'

const FIREWALLS = {
  ufw: {
    // The first rule equals one of ours.
    settings: `ufw allow in on eth0 from 192.0.2.0/24 to any port 8472 proto udp comment mine; ufw deny from 192.0.2.99`,
    list: 'ufw show added',
    ofOwner: /port 8472 proto udp comment 'mine'\nufw deny from 192\.0\.2\.99$/,
  },
  firewalld: {
    settings: 'firewall-cmd --permanent --zone=drop --add-source=192.0.2.99; firewall-cmd --reload',
    list: `find /etc/firewalld -name '*.xml*' | sort; firewall-cmd --list-all-policies; firewall-cmd --zone=work --list-all; firewall-cmd --zone=drop --list-sources`,
    ofOwner: /192\.0\.2\.99$/,
  },
}

const CASES = [
  ['firewalld', 'docker'],
  ['ufw', 'podman'],
  ['firewalld', 'podman'],
  ['ufw', 'docker'],
] as const

test.for(CASES)('%s and %s need no further command, and leave undoes it', async ([firewall, engine], context) => {
  const { settings, list, ofOwner } = FIREWALLS[firewall]
  const network = await startManagedHosts(context, firewall, engine, { settings, isAutomatic: true })
  const { lan, first, second, joinLine, onBoth } = network
  const expectAllWorks = (when: string) =>
    onBoth(async (host, peer) => {
      await expectTraffic(host, peer, engine, when)
      const byName = () => host.fetchInContainer(`web${peer.port}.any.internal`)
      await expect.poll(byName, { ...HOST_POLL, message: `name ${when}` }).toBe(`host${peer.port}`)
    })
  await onBoth(({ machine, port }) =>
    machine.run(
      `${engine} run -d --name web${port} -h host${port} --restart always --stop-signal KILL --network flannelette busybox httpd -f`,
    ),
  )
  await expectAllWorks('after join')
  // Docker gives the default route to the network whose name comes first.
  await second.machine.run(`${engine} network create aaa
    ${engine} create --name both -h both --stop-signal KILL --network aaa busybox httpd -f
    ${engine} network connect flannelette both; ${engine} start both`)
  for (const [client, server, page] of [
    ['both', 'web1', 'host1'],
    ['both', 'web2', 'host2'],
    ['web2', 'both', 'both'],
  ]) {
    const wget = `timeout 10 ${engine} exec ${client} busybox wget -qO- ${server}.any.internal/etc/hostname || true`
    await expect.poll(() => second.machine.run(wget), { ...HOST_POLL, message: `${client} to ${server}` }).toBe(page)
  }
  await second.machine.run(`${engine} rm -f both; ${engine} network rm aaa`)
  await onBoth(expectClosedService)
  console.log(await first.machine.run(list))
  await onBoth(async ({ machine }) => {
    await expect
      .poll(() => machine.run('flannelette doctor --strict || true'), HOST_POLL)
      .toContain('nothing wrong found')
  })
  expect(await second.follow(joinLine)).toContain('Nothing was changed')

  // A host of another subnet reaches the store, and one that the operator has shut out does not.
  const reachesStore = async (from: string) => {
    const connect = `require('net').connect({ host: '${first.address}', port: ${DEFAULT_STORE_PORT}, localAddress: '${from}' }, () => process.exit(0))`
    await second.machine.run(`ip address add ${from}/32 dev lo`)
    await first.machine.run(`ip route add ${from} via ${second.address}`)
    return (await second.machine.attempt(`timeout 5 /usr/lib/flannelette/node -e "${connect}"`)).exitCode === 0
  }
  expect([await reachesStore('198.51.100.7'), await reachesStore('192.0.2.99')]).toEqual([true, false])

  await first.machine.run('flannelette network set Backend.Port=4789')
  await onBoth(({ machine }) => expect.poll(() => machine.run(list), HOST_POLL).toContain('4789'))
  await expectAllWorks('with another port')
  await first.machine.run('flannelette network set Backend.DirectRouting=true')
  await onBoth(({ machine }, peer) =>
    expect.poll(() => machine.run(`ip route get ${peer.webAddress}`), HOST_POLL).toContain('dev eth0'),
  )
  await expectAllWorks('with direct routes')

  await onBoth(({ machine, port }) => machine.reboot(() => lan.connect(port)))
  await onBoth((host) => host.resumeWeb())
  await expectAllWorks('after the reboot')

  const leave = async ({ machine, port }: ManagedHost) => {
    await machine.run(`${engine} rm -f web web${port}; flannelette leave --yes --force`)
    await machine.run(MANAGERS[firewall].reload)
    const rules = await machine.run(list)
    expect(rules).not.toMatch(/flannelette|24790/)
    expect(rules).toMatch(ofOwner)
    expect(await machine.run(`${engine} network ls; ls /etc/systemd/system/*.wants /etc`)).not.toMatch(
      /flannelette(?!-boot)/,
    )
  }
  await leave(second)
  await second.follow(joinLine)
  await second.machine.run(`${engine} run -d --name web --network flannelette --stop-signal KILL busybox httpd -f`)
  await expect.poll(() => second.fetchInContainer('web1.any.internal'), HOST_POLL).toBe('host1')
})
