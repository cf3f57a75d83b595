// "Replace flanneld" of the manual under a real systemd, with the package, and with units of flanneld as hosts have them.
import { copyFileSync, writeFileSync } from 'node:fs'
import { expect, type TestContext, test } from 'vitest'
import { isInstalled, run } from '../../../src/host/command.ts'
import { TaskPage } from '../../support/docs/task-page.ts'
import { ownNamespace } from '../../support/host/own-namespace.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { CleanMachine } from '../../support/package/clean-machine.ts'
import { CONTAINER_ROOTS } from '../../support/package/container-host.ts'
import { packageObstacle, packDeb } from '../../support/package/release.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

const page = new TaskPage('docs/migrating-from-flannel.md')
const INSTALL = page.commands('Replace flanneld', 2)
const DROP_INS = '/etc/systemd/system/flanneld.service.d'
const ETCD = 'http://192.0.2.1:2479'

const WRAPPER = `#!/bin/sh

exec /usr/bin/flanneld \\
\t-etcd-endpoints=\${FLANNEL_ETCD_ENDPOINTS:-\${FLANNEL_ETCD}} \\
\t-etcd-prefix=\${FLANNEL_ETCD_PREFIX:-\${FLANNEL_ETCD_KEY}} \\
\t"$@"
`
const VARIABLES = `FLANNEL_ETCD_ENDPOINTS="${ETCD}"
FLANNEL_ETCD_PREFIX="/atomic.io/network"
FLANNEL_OPTIONS="-iface=eth1"
`
const CENTOS_COMMAND = '/usr/bin/flanneld-start $FLANNEL_OPTIONS'
const OWN_COMMAND = `/usr/bin/flanneld --ip-masq \\
# -iface=eth0 \\
  -etcd-endpoints=\${FLANNEL_ETCD_ENDPOINTS} -etcd-prefix "/atomic.io/network" \\
  -iface-regex='^eth1|a&b'`

/** Boots a host with the package and an etcd. `flanneld` is the program of this machine that gets that name. */
async function bootHost(context: TestContext, flanneld: string): Promise<CleanMachine> {
  const obstacle = packageObstacle(CONTAINER_ROOTS[12])
  if (obstacle !== null) context.skip(obstacle)
  const shared = temporaryDirectory()
  copyFileSync(await packDeb(ROOT), `${shared}/flannelette.deb`)
  copyFileSync((await run(['which', flanneld])).trim(), `${shared}/flanneld`)
  copyFileSync('/usr/bin/etcdctl', `${shared}/etcdctl`)
  writeFileSync(`${shared}/flanneld-start`, WRAPPER)
  writeFileSync(`${shared}/variables`, VARIABLES)
  const host = await CleanMachine.boot(ownNamespace(), shared, { root: CONTAINER_ROOTS[12] })
  await host.run(`
    dpkg -i flannelette.deb
    install etcdctl flanneld flanneld-start /usr/bin
    ip link add eth1 up type veth peer cable
    ip link set cable up
    sysctl -w net.ipv4.ip_forward=1
    ip address add 192.0.2.1/24 dev eth1
    systemd-run -p Type=notify etcd --data-dir=/run/etcd --listen-peer-urls=http://127.0.0.1:2480 --listen-client-urls=${ETCD} --advertise-client-urls=${ETCD}
    etcdctl --endpoints=${ETCD} put /atomic.io/network/config \\
      '{"Network": "10.5.0.0/16", "Backend": {"Type": "vxlan"}}'`)
  return host
}

function writeUnit(host: CleanMachine, command: string): Promise<string> {
  const unit = `[Service]\nType=notify\nEnvironmentFile=/mnt/variables\nExecStart=${command}\n`
  return host.run(`cat >/etc/systemd/system/flanneld.service <<'END'\n${unit}END
    rm -rf ${DROP_INS}
    systemctl daemon-reload`)
}

test('the settings of a unit take effect at a start and a reload, or the script changes nothing', async (context) => {
  const host = await bootHost(context, 'false')
  for (const [command, masquerades] of [
    [CENTOS_COMMAND, false],
    [`${CENTOS_COMMAND} -ip-masq`, true],
    [OWN_COMMAND, true],
  ] as const) {
    await writeUnit(host, command)
    await host.run(INSTALL)
    for (const verb of ['restart', 'reload']) {
      const subnetFile = await host.run(`timeout 100 systemctl ${verb} flanneld; cat /run/flannel/subnet.env`)
      expect(subnetFile).toContain('FLANNEL_NETWORK=10.5.0.0/16')
      expect(subnetFile).toContain(`FLANNEL_IPMASQ=${masquerades}`)
    }
  }

  const expectRefusal = async (commands: string, message: string) => {
    expect(await host.attempt(commands)).toMatchObject({ exitCode: 1, stderr: expect.stringContaining(message) })
    await host.run(`test ! -e ${DROP_INS}/flannelette.conf`)
  }
  await writeUnit(host, "/bin/sh -c 'exec flanneld -ip-masq'")
  await expectRefusal(INSTALL, 'through /bin/sh, whose settings would be lost')
  await writeUnit(host, CENTOS_COMMAND)
  await host.run("sed -i 's/bin.flanneld/& -ip-masq/' /usr/bin/flanneld-start")
  await expectRefusal(INSTALL, 'through /usr/bin/flanneld-start')
  await expectRefusal(`${INSTALL} flannel`, 'found no command of flannel.service')
  await host.run(
    `mkdir ${DROP_INS}; printf '[Service]\\nExecStart=\\nExecStart=flanneld -v 1\\n' >${DROP_INS}/override.conf`,
  )
  await expectRefusal(INSTALL, 'another drop-in')
  expect(await host.run(`mv ${DROP_INS}/{override,10-local}.conf; ${INSTALL}`)).toContain('flannelette run -v 1')
})

test('a host of the real flanneld keeps its subnet.env over the switch and its undo', async (context) => {
  context.skip(!isInstalled('flanneld'), 'there is no flanneld in PATH')
  const host = await bootHost(context, 'flanneld')
  const subnetFile = () => host.run('cat /run/flannel/subnet.env')
  await writeUnit(host, `${CENTOS_COMMAND} -ip-masq`)
  await host.run('systemctl start flanneld')
  const before = await subnetFile()

  await host.run(`${INSTALL}\n${page.commands('Replace flanneld', 3)}\nflannelette status`)
  expect(await subnetFile()).toBe(before)

  await host.run(`
    systemctl stop flanneld
    flannelette cleanup --yes
    rm ${DROP_INS}/flannelette.conf
    systemctl daemon-reload
    systemctl start flanneld`)
  expect(await subnetFile()).toBe(before)
  expect(await host.run('ip -details link show flannel.1')).toContain('vxlan id 1')
})
