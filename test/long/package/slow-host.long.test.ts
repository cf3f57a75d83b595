// A whole host on a tenth of a core, and the unit of an engine after a failed start of the daemon.
import { readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { expect, onTestFinished, type TestContext, test } from 'vitest'
import { makeCpuCgroup } from '../../support/host/cpu-cgroup.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import type { CleanMachine } from '../../support/package/clean-machine.ts'
import { CONTAINER_ROOTS, Switch } from '../../support/package/container-host.ts'
import { packageObstacle, packInto } from '../../support/package/release.ts'
import { HOST_POLL } from '../../support/package/web-container.ts'

/** Of the default period of 100 ms. */
const TENTH_US = 10_000
const UNLIMITED = -1

async function bootHost(context: TestContext) {
  const obstacle = packageObstacle(CONTAINER_ROOTS[12])
  if (obstacle !== null) context.skip(obstacle)
  const shared = temporaryDirectory()
  await packInto(shared)
  const lan = new Switch()
  const host = await lan.boot(1, CONTAINER_ROOTS[12], shared)
  await host.run('systemctl disable --now etcd; dpkg --install flannelette_*.deb')
  return { host, reboot: () => host.reboot(() => lan.connect(1)) }
}

async function expectBooted(host: CleanMachine, restarts: number): Promise<void> {
  const engineUnit = () => host.run('journalctl --boot --output=cat --unit flannelette-podman')
  await expect.poll(engineUnit, { timeout: 300_000, interval: 2000 }).toMatch(/Finished|Failed/)
  expect(await engineUnit()).not.toContain('Failed')
  await host.run('flannelette status --wait --for ready --timeout 2m')
  expect(await host.run('systemctl show --value -p NRestarts flannelette')).toBe(String(restarts))
}

test.for([1, 2, 3, 4, 5])(
  'init and a boot succeed on a tenth of a core, round %i',

  async (_, context) => {
    const cgroup = makeCpuCgroup(context)
    const setQuota = (quotaUs: number) => writeFileSync(`${cgroup}/cpu.cfs_quota_us`, String(quotaUs))
    // Registered first, so that it runs after the host has ended.
    onTestFinished(async () => {
      await expect.poll(() => readFileSync(`${cgroup}/cgroup.procs`, 'utf8'), HOST_POLL).toBe('')
      rmdirSync(cgroup)
    })
    const { host, reboot } = await bootHost(context)
    host.bootInCgroup(cgroup)
    await reboot()

    setQuota(TENTH_US)
    // As a child of systemd, the command shares the limit of the host.
    await host.run('systemd-run --unit=flannel-init --property=Type=oneshot flannelette init')
    expect(readFileSync(`${cgroup}/cpu.stat`, 'utf8')).toMatch(/^nr_throttled [1-9]/m)
    await host.run('flannelette podman-network')
    await reboot()
    await expectBooted(host, 0)
    setQuota(UNLIMITED)
  },
)

test("Podman's unit follows a daemon whose first start after a boot is killed", async (context) => {
  const { host, reboot } = await bootHost(context)
  await host.run(`
    flannelette init; flannelette podman-network
    echo 'mkdir /run/flannelette/killed && kill -KILL $$; sleep 5' >/etc/killed-once
    mkdir /etc/systemd/system/flannelette.service.d
    printf '[Service]\\nExecStartPre=sh /etc/killed-once\\n' >/etc/systemd/system/flannelette.service.d/own.conf`)
  await reboot()
  await expectBooted(host, 1)
})
