// The real daemon in the sandbox of its unit, on Debian 12 and 13: what it may not do, and all that must still work there.
import { copyFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { CleanMachine } from '../../support/package/clean-machine.ts'
import { CONTAINER_ROOTS, Switch } from '../../support/package/container-host.ts'
import { hasPathLimits } from '../../support/package/path-limits.ts'
import { packageObstacle, packInto } from '../../support/package/release.ts'
import { HOST_POLL, JOIN_LINE } from '../../support/package/web-container.ts'

const RIGHTS_FILE = '/var/lib/flannelette/rights'
/** A command of `extension`, which has the rights of the daemon. */
const LIST_RIGHTS = `#!/bin/sh
exec >${RIGHTS_FILE}
find / /proc/sys -maxdepth 3 -path /proc -prune -o \\( -type d -o -type f \\) -writable -print -prune 2>/dev/null |
  grep -v -e ^/proc/sys/net/ -e ^/run/systemd/notify | sort
for secret in /etc/shadow /var/lib/flannelette-etcd/ca.key; do [ ! -r $secret ] || echo reads $secret; done
! systemctl is-active --quiet systemd-journald 2>/dev/null || echo reaches systemd
[ ! -w /proc/sys/net/ipv4/ip_forward ] || echo sets forwarding
`
const RIGHTS = [
  ...['/run/flannel', '/run/flannelette', '/run/wireguard', '/run/xtables.lock'],
  ...['/tmp', '/var/lib/flannelette', '/var/tmp', 'sets forwarding'],
]
const EXTENSION = JSON.stringify({
  Network: '10.244.0.0/16',
  EndEncryption: 1,
  Backend: {
    Type: 'extension',
    PostStartupCommand: '/mnt/list-rights',
    SubnetAddCommand: 'ip route replace $SUBNET via $PUBLIC_IP',
  },
})
const DROP_INS = 'systemd/system/flannelette.service.d'

const INSTALL = `
install wireguard-go /usr/bin
update-alternatives --set iptables /usr/sbin/iptables-legacy
dpkg --install flannelette_*.deb`

const property = (host: CleanMachine, name: string) => host.run(`systemctl show --value -p ${name} flannelette`)

async function expectReload(host: CleanMachine): Promise<void> {
  const before = await property(host, 'MainPID')
  await host.run('systemctl reload flannelette')
  expect(await property(host, 'MainPID')).not.toBe(before)
}

async function expectTunnel([host, other]: readonly [CleanMachine, CleanMachine], device: string): Promise<void> {
  const [peer] = (await other.run('. /run/flannel/subnet.env; echo $FLANNEL_SUBNET')).replace('.1/', '.0/').split('/')
  const ping = `ip route get ${peer} | grep -w ${device}; ping -c 1 -W 2 ${peer}`
  await expect.poll(() => host.run(ping), HOST_POLL).toContain('1 received')
}

async function expectFolderToReturn(host: CleanMachine): Promise<void> {
  await host.run('rm -r /run/flannel')
  await expect.poll(() => host.run('cat /run/flannel/subnet.env'), HOST_POLL).toContain('FLANNEL_SUBNET=')
  await host.run('systemctl start flannelette')
}

/** The unit of 0.5.0 allowed these settings. */
async function expectOwnSettingsToWork(host: CleanMachine): Promise<void> {
  await host.run(`
    echo 'FLANNELETTE_OPTS="--docker-opts-file /run/docker_opts.env"' >>/etc/default/flannelette
    mkdir /etc/systemd/system/flannelette.service.d
    printf '[Service]\\nExecStartPost=+systemctl is-active systemd-journald\\n' >/etc/systemd/system/flannelette.service.d/own.conf
    systemctl daemon-reload; systemctl restart flannelette`)
  expect(await host.run('cat /run/docker_opts.env')).toContain('--bip=')
  await expectReload(host)
  await host.run(`
    sed -i /^FLANNELETTE_OPTS=/d /etc/default/flannelette
    systemctl revert flannelette; systemctl restart flannelette`)
}

test('the daemon writes only its folders, and works with each kind of backend', {
  timeout: 1_200_000,
}, async (context) => {
  const obstacle = packageObstacle(...Object.values(CONTAINER_ROOTS))
  if (obstacle !== null) context.skip(obstacle)
  const shared = temporaryDirectory()
  await packInto(shared)
  for (const program of ['wireguard-go', 'etcdctl']) copyFileSync(`/usr/bin/${program}`, join(shared, program))
  writeFileSync(join(shared, 'list-rights'), LIST_RIGHTS, { mode: 0o755 })
  const lan = new Switch()
  const hosts = await Promise.all([lan.boot(1, CONTAINER_ROOTS[12], shared), lan.boot(2, CONTAINER_ROOTS[13], shared)])
  const [first, second] = hosts
  const onBoth = (step: (host: CleanMachine) => Promise<unknown>) => Promise.all(hosts.map(step))
  await onBoth((host) => host.run(INSTALL))
  await second.run(JOIN_LINE.exec(await first.run('flannelette init'))![0])

  await onBoth(async (host) => {
    expect(await host.run('iptables-legacy -t nat -S')).toContain('MASQUERADE')
    expect(await property(host, 'OOMScoreAdjust')).toBe('-999')
    // The command fails above an exposure of 4.0.
    await host.run('systemd-analyze security --threshold=40 flannelette')
    await expectFolderToReturn(host)
    await expectOwnSettingsToWork(host)
  })
  await expectTunnel(hosts, 'flannel.1')

  await first.run('flannelette network set Backend.Type=wireguard')
  await expectTunnel(hosts, 'flannel-wg')
  await onBoth((host) => host.run('flannelette status --wait --for healthy'))
  await onBoth(expectReload)
  await expectTunnel(hosts, 'flannel-wg')

  // A write to the store runs no command, and lifts no limit, also after a restart.
  await first.run(`. /var/lib/flannelette-etcd/etcdctl.env; /mnt/etcdctl put /coreos.com/network/config '${EXTENSION}'`)
  await onBoth(async (host) => {
    await host.run('systemctl restart flannelette')
    await expect.poll(() => host.run('flannelette status || true'), HOST_POLL).toContain('FLANNELETTE_ALLOW_EXTENSION')
    await host.run(`test ! -e ${RIGHTS_FILE}`)
    expect(await hasPathLimits(host)).toBe(true)
  })
  await expectTunnel(hosts, 'flannel-wg')

  // With a copy of the drop-in, the commands have the rights of a daemon within the limits.
  await onBoth(async (host) => {
    await host.run(`
      mkdir /etc/${DROP_INS}; cp /run/${DROP_INS}/00-sandbox.conf /etc/${DROP_INS}
      echo FLANNELETTE_ALLOW_EXTENSION=true >>/etc/default/flannelette
      systemctl daemon-reload; systemctl restart flannelette`)
    await expect.poll(() => host.run(`cat ${RIGHTS_FILE}`), HOST_POLL).toBe(RIGHTS.join('\n'))
    // systemd creates its socket again, which must stay hidden from the running daemon.
    await host.run(`rm ${RIGHTS_FILE}; systemctl daemon-reexec`)
  })
  await first.run('flannelette network set Backend.Shell=true')
  await onBoth(async (host) => {
    await expect.poll(() => host.run('ip route'), HOST_POLL).toMatch(/^10\.244\.\S+ via 192\.0\.2\./m)
    expect(await host.run(`cat ${RIGHTS_FILE}`)).toBe(RIGHTS.join('\n'))
  })

  // Without that copy the flag lifts the limits, and they return when it is removed.
  await onBoth((host) => host.run('systemctl revert flannelette; systemctl restart flannelette'))
  await first.run("flannelette network set 'Backend.PostStartupCommand=touch /run/extension-ran'")
  await onBoth((host) => host.run('test -e /run/extension-ran; ip route flush root 10.244.0.0/16 dev eth0'))
  await first.run('flannelette network set Backend.Type=vxlan')
  await expectTunnel(hosts, 'flannel.1')
  await onBoth(async (host) => {
    await host.run('sed -i /ALLOW_EXTENSION/d /etc/default/flannelette; flannelette status --wait --for healthy')
    await expectReload(host)
    expect(await hasPathLimits(host)).toBe(true)
  })
})

test('the daemon starts in a container that allows no mount namespace', async (context) => {
  const root = CONTAINER_ROOTS[12]
  const obstacle = packageObstacle(root)
  if (obstacle !== null) context.skip(obstacle)
  const shared = temporaryDirectory()
  await packInto(shared)
  const host = await CleanMachine.boot(new Switch().connect(1), shared, {
    root,
    nspawnFlags: '--system-call-filter=~unshare',
  })
  await host.run('setpriv --bounding-set -sys_admin dpkg --install flannelette_*.deb; flannelette init')
  expect(await property(host, 'ActiveState')).toBe('active')
  await host.run('dpkg --remove flannelette; test ! -e /run/systemd/system/flannelette.service.d')
})
