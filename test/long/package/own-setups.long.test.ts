// Hosts whose operator has added commands or paths to the service: apt upgrades them, and they restart and boot.
import { copyFileSync, writeFileSync } from 'node:fs'
import { expect, type TestContext, test } from 'vitest'
import { requireRelease } from '../../support/compat/releases.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { CleanMachine } from '../../support/package/clean-machine.ts'
import { CONTAINER_ROOTS, Switch } from '../../support/package/container-host.ts'
import { hasPathLimits } from '../../support/package/path-limits.ts'
import { packageObstacle, packDeb } from '../../support/package/release.ts'
import { HOST_POLL, JOIN_LINE } from '../../support/package/web-container.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

/** Each setup writes this file at a start. */
const PROOF = '/run/docker_opts.env'
const OWN_SCRIPT = `#!/bin/sh -e
systemctl is-active systemd-journald
echo ran >${PROOF}
`
const EXTENSION = `flannelette network set Backend.Type=extension Backend.PostStartupCommand=/mnt/own-script \
  'Backend.SubnetAddCommand=ip route replace $SUBNET via $PUBLIC_IP'`

const CONSENT = 'echo FLANNELETTE_ALLOW_EXTENSION=true >>/etc/default/flannelette'

const dropIn = (...lines: string[]) => `
  mkdir -p /etc/systemd/system/flannelette.service.d
  printf '[Service]\\n${lines.join('\\n')}\\n' >/etc/systemd/system/flannelette.service.d/own.conf
  systemctl daemon-reload`

const SETUPS = [
  { name: 'docker-opts in a drop-in', script: dropIn('ExecStartPost=flannelette docker-opts') },
  { name: 'systemctl in a drop-in', script: dropIn('ExecStartPost=/mnt/own-script') },
]

const install = (name: string) =>
  `apt-get install -y --allow-downgrades -o Dpkg::Options::=--force-confold ./${name}.deb 2>&1`

/** Boots a first host with the build in `root`, and a peer with this build. */
async function bootPair(context: TestContext, debian: 12 | 13, root: string) {
  const obstacle = packageObstacle(CONTAINER_ROOTS[debian])
  if (obstacle !== null) context.skip(obstacle)
  const shared = temporaryDirectory()
  copyFileSync(await packDeb(root), `${shared}/old.deb`)
  copyFileSync(await packDeb(ROOT), `${shared}/new.deb`)
  writeFileSync(`${shared}/own-script`, OWN_SCRIPT, { mode: 0o755 })
  const lan = new Switch()
  const boot = async (port: number, name: string) => {
    const options = { root: CONTAINER_ROOTS[debian], target: 'default.target' }
    const machine = await CleanMachine.boot(lan.connect(port), shared, options)
    await machine.run(`echo host${port} >/etc/hostname; hostname host${port}; dpkg --install ${name}.deb`)
    return machine
  }
  const [host, peer] = await Promise.all([boot(1, 'old'), boot(2, 'new')])
  const [join] = JOIN_LINE.exec(await host.run('flannelette init'))!
  return { host, peer, join, reboot: () => host.reboot(() => lan.connect(1)) }
}

/** Waits for the unit, and returns the first address of the subnet, which this puts on the host in place of a pod. */
function podAddressOf(host: CleanMachine): Promise<string> {
  return host.run(`
    timeout 120 sh -c 'until systemctl is-active --quiet flannelette; do sleep 0.5; done'
    address=$(sed -n 's,^FLANNEL_SUBNET=\\(.*\\)/.*,\\1,p' /run/flannel/subnet.env)
    ip address replace $address/32 dev lo; echo $address`)
}

async function expectForwarding(host: CleanMachine, peer: CleanMachine): Promise<void> {
  const ping = `ping -c 1 -W 2 -I ${await podAddressOf(peer)} ${await podAddressOf(host)}`
  await expect.poll(() => peer.run(ping), HOST_POLL).toContain('1 received')
}

async function expectStarts(
  { host, peer, reboot }: Awaited<ReturnType<typeof bootPair>>,
  hasSetup: boolean,
): Promise<void> {
  for (const start of [() => host.run(`rm -f ${PROOF}; systemctl restart flannelette`), reboot]) {
    await start()
    await expectForwarding(host, peer)
    expect(await host.run('systemctl show --value -p NRestarts flannelette')).toBe('0')
    expect(await hasPathLimits(host)).toBe(!hasSetup)
    if (hasSetup) await host.run(`test -s ${PROOF}`)
  }
}

test('a host of the last release forwards after an upgrade, a restart, a boot and a rollback', async (context) => {
  const pair = await bootPair(context, 12, requireRelease(context))
  const { host, peer, join } = pair
  await peer.run(join)
  expect(await host.run(install('new'))).not.toContain('takeover failed')
  await expectForwarding(host, peer)
  await expectStarts(pair, false)

  await host.run(`${install('old')}; systemctl restart flannelette`)
  await expectForwarding(host, peer)
  expect(await hasPathLimits(host)).toBe(true)
})

test('a host of the last release with commands of extension still runs them after an upgrade', async (context) => {
  const pair = await bootPair(context, 13, requireRelease(context))
  const { host, peer, join } = pair
  await host.run(`${CONSENT}; systemctl restart flannelette`)
  await host.run(EXTENSION)
  await expect.poll(() => host.run(`cat ${PROOF}`), HOST_POLL).toBe('ran')
  expect(await peer.run(`${join} 2>&1 || true`)).toContain('FLANNELETTE_ALLOW_EXTENSION=true')
  await peer.run(`${CONSENT}; ${join}`)

  await host.run(install('new'))
  await expectForwarding(host, peer)
  await expectStarts(pair, true)
})

test.for(SETUPS.map((setup, index) => ({ ...setup, debian: index % 2 ? (12 as const) : (13 as const) })))(
  'a host with $name forwards after an upgrade, a restart and a boot of Debian $debian',
  async ({ script, debian }, context) => {
    const pair = await bootPair(context, debian, ROOT)
    const { host, peer, join } = pair
    await host.run(script)
    await host.run(`systemctl restart flannelette; test -s ${PROOF}`)
    await peer.run(join)

    const printed = await host.run('dpkg --install new.deb 2>&1')
    expect(printed).not.toContain('takeover failed')
    expect(printed).toContain('on this host the sandbox')
    await expectForwarding(host, peer)
    await expectStarts(pair, true)
  },
)

test.for([12, 13] as const)(
  'on Debian %i the limits follow a later drop-in, and its removal',

  async (debian, context) => {
    const { host } = await bootPair(context, debian, ROOT)
    const restart = `rm -f ${PROOF}; systemctl restart flannelette`
    const diagnose = () => host.run('COLUMNS=900 flannelette doctor || true')
    const setups = [
      ['ExecCondition=/mnt/own-script'],
      ['ExecStartPre=', 'ExecStartPre=/mnt/own-script'],
      ['ExecStart=', `ExecStart=flannelette run --docker-opts-file ${PROOF}`],
    ]
    for (const lines of setups) {
      await host.run(`${dropIn(...lines)}; ${restart}; test -s ${PROOF}; ${restart}`)
      expect(await diagnose()).toMatch(/no further limits on paths.*ExecStartPre=\+/s)
      await host.run(`rm -r /etc/systemd/system/flannelette.service.d; systemctl daemon-reload; ${restart}`)
      expect(await hasPathLimits(host)).toBe(true)
    }
    expect(await diagnose()).not.toContain('sandbox')
    expect(await host.run("journalctl | grep -c 'On this host the sandbox'")).toBe(String(setups.length))
  },
)
