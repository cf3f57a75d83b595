// Container engines start after flannelette's units and stop before them, and no failure of those units keeps an engine from starting.
import { expect, test } from 'vitest'
import { ip } from '../../support/host/own-namespace.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import type { CleanMachine } from '../../support/package/clean-machine.ts'
import { MANAGER_ROOTS, Switch, startDocker } from '../../support/package/container-host.ts'
import { packageObstacle, packInto } from '../../support/package/release.ts'
import { BUSYBOX_IMAGE, HOST_POLL } from '../../support/package/web-container.ts'

const ENGINES = ['docker', 'podman-restart']
/** The limit is 25 s. The rest is for a busy machine. */
const LONGEST_WAIT_S = 45

const SET_UP = `
dpkg --install flannelette_*.deb
flannelette init --engine podman
podman run -d --name web --restart always --stop-signal KILL --network flannelette ${BUSYBOX_IMAGE} httpd -f
# As a stored unit of 0.11.0 or older has it.
sed -i '/^After=/a Before=podman-restart.service' /etc/systemd/system/flannelette-podman.service
dpkg --install flannelette_*.deb`

/** Stands for an engine that needs its network while it stops. */
const RECORD_SHUTDOWN = `
mkdir -p /etc/systemd/system/docker.service.d
printf '%s\\n' '[Service]' "ExecStopPost=/bin/sh -c 'sleep 3; systemctl is-active flannelette >/var/log/daemon-at-stop'" \\
  >/etc/systemd/system/docker.service.d/record.conf
systemctl daemon-reload`

async function secondsOf(host: CleanMachine, unit: string, event: 'InactiveExit' | 'ActiveEnter'): Promise<number> {
  return Number(await host.run(`systemctl show --value --property=${event}TimestampMonotonic ${unit}`)) / 1e6
}

async function expectEnginesStart(host: CleanMachine): Promise<void> {
  await host.run(`systemctl start ${ENGINES.join(' ')}`)
  const online = await secondsOf(host, 'network-online.target', 'ActiveEnter')
  for (const engine of ENGINES) {
    expect((await secondsOf(host, engine, 'InactiveExit')) - online, engine).toBeLessThan(LONGEST_WAIT_S)
  }
  expect(await host.run('podman ps --format {{.Names}}')).toBe('web')
}

test.for([12, 13] as const)('on Debian %i, the engines wait for flannelette, with a limit', async (debian, context) => {
  const root = MANAGER_ROOTS[debian]
  const obstacle = packageObstacle(root)
  if (obstacle !== null) context.skip(obstacle)
  const shared = temporaryDirectory()
  await packInto(shared)
  const lan = new Switch()
  const host = await lan.boot(1, root, shared)
  await startDocker(host)
  await host.run(SET_UP)
  await host.run(RECORD_SHUTDOWN)
  // With a daemon that never starts, the boot does not reach its default target.
  host.waitOnlyFor('basic.target')

  await host.reboot(() => lan.connect(1))
  expect(await host.run('cat /var/log/daemon-at-stop')).toBe('active')
  await expectEnginesStart(host)
  expect(await host.run('journalctl --boot --unit flannelette-wait --output cat')).not.toContain('timed out')
  const named = await secondsOf(host, 'flannelette-names', 'ActiveEnter')
  expect(named).toBeGreaterThan(0)
  for (const engine of ENGINES) expect(await secondsOf(host, engine, 'InactiveExit'), engine).toBeGreaterThan(named)

  // Without an address, the daemon and the name service fail again and again.
  await host.reboot(() => {
    const namespace = lan.connect(1)
    ip('-n', namespace, 'address', 'flush', 'dev', 'eth0')
    return namespace
  })
  await expectEnginesStart(host)
  await host.run('ip address add 192.0.2.1/24 dev eth0; flannelette status --wait --for ready --timeout 2m')
  const resolve = 'busybox nslookup -type=a web.host1.internal 10.244.1.0 || true'
  await expect.poll(() => host.run(resolve), HOST_POLL).toContain('Name:')

  // Without the store and without its state, the daemon waits for ever.
  await host.run('systemctl disable flannelette-etcd flannelette-etcd-keeper; rm /var/log/daemon-at-stop')
  await host.run('echo FLANNELETTE_STATE_DIR=/run/flannelette/state >>/etc/default/flannelette')
  await host.reboot(() => lan.connect(1))
  expect(await host.run('cat /var/log/daemon-at-stop')).toBe('active')
  await expectEnginesStart(host)
  expect(await host.run('systemctl is-active flannelette || true')).toBe('activating')
})
