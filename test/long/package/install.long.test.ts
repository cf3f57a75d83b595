// The commands of docs/install.md, word for word, with the packages of `npm run dist` on a fresh Debian. The machine has
// no Node, and reaches only an etcd and a kernel VTEP.
import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { packageVersion } from '../../../src/base/version.ts'
import type { DaemonStatus } from '../../../src/model/status/daemon-status.ts'
import { OLDEST_PEER, requireRelease } from '../../support/compat/releases.ts'
import { codeBlocks } from '../../support/docs/code-blocks.ts'
import { expectShown, shownOutputs } from '../../support/docs/shown-output.ts'
import { EtcdServer } from '../../support/etcd/etcd-server.ts'
import { execIn, ip, joinedNamespaces } from '../../support/host/own-namespace.ts'
import { makePlainVtep, setPlainPeer } from '../../support/lab/plain-vtep.ts'
import { SteadyPing } from '../../support/lab/steady-ping.ts'
import { CLEAN_ROOT, CleanMachine } from '../../support/package/clean-machine.ts'
import { packageObstacle, packDeb, packInto } from '../../support/package/release.ts'
import { purlsOfValidSbom, SBOM_FILE } from '../../support/package/sbom.ts'
import { textOf } from '../../support/rules/source-tree.ts'

/** The metrics have the version of the running daemon. */
const ENABLE_METRICS = 'echo FLANNELETTE_METRICS_ADDRESS=:9401 >>/etc/default/flannelette\n'
const NEWER = '99.0.0'
/** Packs both packages again as a newer version, with a file that the roll back must remove. */
const MAKE_NEWER = `
mkdir -p new unpacked/tar
dpkg-deb --raw-extract *.deb unpacked/deb
tar -xf *.tar.gz -C unpacked/tar
sed -i 's/^Version: .*/Version: ${NEWER}/' unpacked/deb/DEBIAN/control
for prefix in unpacked/deb/usr unpacked/tar/*; do
  sed -i 's/"version": ".*"/"version": "${NEWER}"/' $prefix/lib/flannelette/package.json
  touch $prefix/share/man/man1/flannelette-newer.1
done
dpkg-deb -Znone --build unpacked/deb new
tar -c -C unpacked/tar . | gzip -1 >new/flannelette-${NEWER}.tar.gz`

const release = mkdtempSync(join(tmpdir(), 'flannelette-release-'))

const obstacle = () => packageObstacle(CLEAN_ROOT)

beforeAll(async () => {
  if (obstacle() !== null) return
  await packInto(release)
  execFileSync('bash', ['-ec', `sha256sum -c SHA256SUMS ${MAKE_NEWER}`], { cwd: release })
}, 900_000)

afterAll(() => rmSync(release, { recursive: true }))

function sectionOf(title: string): string {
  const sections = textOf('docs/install.md').split(/^## \d\. /m)
  return sections.find((section) => section.startsWith(title))!
}

/** Returns a block of commands of a numbered step. */
function step(title: string, block = 0): string {
  return codeBlocks(sectionOf(title), 'sh')[block]!
}

/** Returns the first sample of output in a numbered step. */
function sample(title: string): string {
  return shownOutputs(sectionOf(title))[0]!
}

/** Boots the machine beside its gateway, which is also the etcd of the page and a peer. */
async function machineInNetwork() {
  const [own, namespace] = joinedNamespaces()
  ip('-n', own, 'route', 'add', 'default', 'via', '192.0.2.2')
  execIn(own, 'sh', '-c', 'echo 0 >/proc/sys/net/ipv4/ip_forward')
  ip('-n', namespace, 'address', 'add', '192.0.2.10/24', 'dev', 'eth0')
  const etcd = await EtcdServer.inTest({ namespace, address: '192.0.2.10', clientPort: 2379 })
  execIn(namespace, 'sh', '-c', step('Configure'))
  const peer = { namespace, underlayAddress: '192.0.2.2', overlayAddress: '10.244.200.0', mac: '02:00:00:00:00:02' }
  makePlainVtep(peer)
  const lease = { PublicIP: peer.underlayAddress, BackendType: 'vxlan', BackendData: { VNI: 1, VtepMAC: peer.mac } }
  etcd.ctl('put', '/coreos.com/network/subnets/10.244.200.0-24', JSON.stringify(lease))
  return { machine: await CleanMachine.boot(own, release), peer }
}

async function daemonOf(machine: CleanMachine) {
  const { lease, node } = JSON.parse(await machine.run('flannelette status --json')).status as DaemonStatus
  const metrics = await machine.run(
    "exec 3<>/dev/tcp/127.0.0.1/9401; printf 'GET /metrics HTTP/1.0\\r\\n\\r\\n' >&3; cat <&3",
  )
  return { version: /build_info\{version="(.*?)"/.exec(metrics)?.[1], subnet: lease!.subnet, mac: node!.mac }
}

async function expectSbom(machine: CleanMachine, root: string): Promise<void> {
  const purls = purlsOfValidSbom(await machine.run(`cat ${root}/${SBOM_FILE}`))
  const nodeVersion = await machine.run(`${root}/node -p process.versions.node`)
  expect(purls).toContain(`pkg:generic/node@${nodeVersion.trim()}`)
  const names = purls.map((purl) => purl.split('@')[0])
  expect(names).toEqual(expect.arrayContaining(['pkg:npm/etcd3', 'pkg:npm/koffi']))
  expect(names).not.toContain('pkg:npm/raw-socket')
}

test.for([
  { kind: '.deb', block: 0, prefix: '/usr' },
  { kind: 'tarball', block: 1, prefix: '/usr/local' },
])('the $kind installs, starts, upgrades, rolls back and leaves no trace', async ({ block, prefix }, context) => {
  if (obstacle() !== null) context.skip(obstacle()!)
  const { machine, peer } = await machineInNetwork()
  const fresh = await machine.inventory()
  expect(await machine.attempt('command -v node')).toMatchObject({ exitCode: 1 })

  await machine.run(step('Install', block))
  await machine.run(`cd ${prefix}/share; ls man/man1/flannelette-run.1.gz {bash-completion,zsh,fish}/*/*flannelette*`)
  await machine.run(`ls ${prefix}/lib/flannelette/dist/web/{live,playground}/{index.html,app.js,app.css}`)
  await expectSbom(machine, `${prefix}/lib/flannelette`)
  await machine.run('flannelette playground --write /dev/null')
  expect(await machine.attempt('systemctl is-active flannelette')).toMatchObject({ stdout: 'inactive\n' })
  const preflight = await machine.attempt('flannelette doctor --preflight')
  expect(preflight.exitCode).toBe(1)
  for (const words of ['would fail to start with no flags', 'ip_forward is 0', '2 errors, 0 warnings']) {
    expect(preflight.stdout).toContain(words)
  }
  const configured = await machine.run(step('Configure', 1))
  expect(configured).toContain('nothing wrong found')
  expectShown(configured, sample('Configure'))

  expectShown(await machine.run(ENABLE_METRICS + step('Start')), sample('Start').replace('host1', '…'))
  const daemon = await daemonOf(machine)
  const overlayAddress = daemon.subnet.split('/')[0]!
  setPlainPeer(peer, { ...daemon, overlayAddress, underlayAddress: '192.0.2.1' })
  const verified = await machine.run(step('Verify'))
  expect(verified).toMatch(/nothing wrong found.*10\.244\.200\.0\/24/s)
  expectShown(verified, sample('Verify'))
  await machine.run('flannelette doctor --preflight --strict; nft list ruleset | grep masquerade')

  expect(await machine.run('journalctl -u flannelette --priority=warning --quiet')).not.toContain('FLANNELETTE_')

  const ping = new SteadyPing(peer.namespace, overlayAddress)
  await ping.nextAnswer()
  await machine.run(step('Upgrade', block))
  await expect.poll(() => daemonOf(machine), { timeout: 60_000 }).toEqual({ ...daemon, version: NEWER })
  expect((await ping.end()).lost).toEqual([])

  await machine.run(step('Roll back', block))
  await expect.poll(() => daemonOf(machine), { timeout: 60_000 }).toEqual({ ...daemon, version: packageVersion() })
  execIn(peer.namespace, 'ping', '-c1', '-w30', overlayAddress)

  await machine.run(step('Remove', block))
  // Every user of iptables-legacy shares this lock, so no package may remove it. It is gone after a boot.
  expect(await machine.inventory()).toEqual([...fresh, '/run/xtables.lock f 600 0:0'].sort())
})

test('an upgrade from the .deb of the last release loses no ping', async (context) => {
  if (obstacle() !== null) context.skip(obstacle()!)
  copyFileSync(await packDeb(requireRelease(context)), join(release, 'last-release'))
  const { machine, peer } = await machineInNetwork()
  await machine.run(`dpkg -i last-release\n${step('Configure', 1)}${ENABLE_METRICS}${step('Start')}`)
  const daemon = await daemonOf(machine)
  expect(daemon.version).toBe(OLDEST_PEER.version)
  const overlayAddress = daemon.subnet.split('/')[0]!
  setPlainPeer(peer, { ...daemon, overlayAddress, underlayAddress: '192.0.2.1' })

  const ping = new SteadyPing(peer.namespace, overlayAddress)
  await ping.nextAnswer()
  await machine.run(step('Install'))
  await expect.poll(() => daemonOf(machine), { timeout: 60_000 }).toEqual({ ...daemon, version: packageVersion() })
  expect((await ping.end()).lost).toEqual([])
})

test('a host with FLANNELLETTE_OPTS keeps its flags over an installation and a rollback', async (context) => {
  if (obstacle() !== null) context.skip(obstacle()!)
  copyFileSync(await packDeb(requireRelease(context)), join(release, 'last-release'))
  const { machine } = await machineInNetwork()
  const misspelt = `echo FLANNELLETTE_OPTS=--peer-keepalive=77 >>/etc/default/flannelette\n`
  await machine.run(`dpkg -i last-release\n${step('Configure', 1)}${ENABLE_METRICS}${misspelt}`)
  await machine.run(`${step('Install')}\n${step('Start')}`)
  const daemon = await daemonOf(machine)
  async function expectFlagsIn(version: string): Promise<void> {
    await expect.poll(() => daemonOf(machine), { timeout: 60_000 }).toEqual({ ...daemon, version })
    expect(await machine.run('cat /var/lib/flannelette/status.json')).toContain('"keepaliveSeconds": 77')
  }

  await expectFlagsIn(packageVersion())
  await machine.run('dpkg -i last-release')
  await expectFlagsIn(OLDEST_PEER.version)
})

test('the demo runs from the .deb, on a machine without Node and iperf3', async (context) => {
  if (obstacle() !== null) context.skip(obstacle()!)
  const machine = await CleanMachine.boot(joinedNamespaces()[0], release)
  await machine.run(step('Install'))
  expect(await machine.run('flannelette lab demo --once')).toContain('Wrapped for host3')
})

test('without a packaged unit init writes one, also for a program in a home directory', async (context) => {
  if (obstacle() !== null) context.skip(obstacle()!)
  const { machine } = await machineInNetwork()
  await machine.run('home=$(mktemp -dp /home); tar -xf flannelette-*.tar.gz -C $home; chown 1000 $home')
  const flannelette = '/home/*/flannelette-*/bin/flannelette'
  const init = `${flannelette} init --etcd-endpoints http://192.0.2.10:2379`
  const fresh = await machine.inventory()

  await machine.run('echo FLANNELETTE_DOCKER_OPTS_FILE=/proc/options >/etc/default/flannelette')
  expect(await machine.attempt(init)).toMatchObject({
    exitCode: 1,
    stderr: expect.stringMatching(/\/proc\/options.*all changes are undone.*flannelette.service has failed/s),
  })
  await machine.run('rm /etc/default/flannelette')

  expect(await machine.run(init)).toContain('This node is ready')
  expect(await machine.run(`${init} --iface eth0 2>&1`)).toContain('restarted flannelette.service')
  await machine.run(`systemctl is-enabled flannelette; systemctl reload flannelette; ${flannelette} leave --yes`)
  expect(await machine.inventory()).toEqual([...fresh, '/run/xtables.lock f 600 0:0'].sort())
})

test('systemd replaces a daemon that is killed or stopped, and the node forwards again', async (context) => {
  if (obstacle() !== null) context.skip(obstacle()!)
  const { machine, peer } = await machineInNetwork()
  await machine.run(step('Install') + step('Configure', 1) + ENABLE_METRICS + step('Start'))
  const daemon = await daemonOf(machine)
  const overlayAddress = daemon.subnet.split('/')[0]!
  setPlainPeer(peer, { ...daemon, overlayAddress, underlayAddress: '192.0.2.1' })
  const mainPid = async () => Number(await machine.run('systemctl show --property=MainPID --value flannelette'))

  for (const signal of ['KILL', 'KILL', 'STOP']) {
    const pid = await mainPid()
    const ping = new SteadyPing(peer.namespace, overlayAddress)
    await ping.nextAnswer()
    await machine.run(`kill -${signal} ${pid}`)
    await expect.poll(async () => [0, pid].includes(await mainPid()), { timeout: 60_000 }).toBe(false)
    await machine.run('flannelette status --wait --for ready --timeout 2m')
    execIn(peer.namespace, 'ping', '-c1', '-w30', overlayAddress)
    await ping.end()
    console.log(`SIG${signal} under systemd: longest gap ${Math.round(ping.delays.longestGapMs)} ms`)
    expect(await daemonOf(machine)).toEqual(daemon)
  }
  expect(await machine.run('journalctl -u flannelette')).toContain('Watchdog timeout')

  // By default systemd fails a unit at its sixth start within ten seconds.
  const restart = 'systemctl stop flannelette; systemctl start --no-block flannelette; sleep 0.3'
  await machine.run(`for round in $(seq 8); do ${restart}; done; flannelette status --wait --for ready --timeout 2m`)
  expect(await machine.run('systemctl list-units --failed --plain --no-legend "flannelette*"')).toBe('')
  const targetState = () => machine.run('systemctl is-active flannelette-ready.target || true')
  await expect.poll(targetState).toBe('active')

  // An engine that takes a while to stop delays the end of the wait, so the daemon's start comes first.
  await machine.run('systemd-run --unit docker --property "ExecStop=/bin/sleep 3" sleep 600')
  await machine.run('systemctl stop --no-block docker; systemctl stop flannelette; systemctl start flannelette')
  await expect.poll(() => machine.run('systemctl list-jobs --no-legend')).toBe('')
  expect(await targetState()).toBe('active')

  await machine.run('systemctl stop flannelette')
  await expect.poll(targetState).toBe('inactive')
})

test('a failed upgrade keeps the daemon, and a removal keeps the files of a running flanneld', async (context) => {
  if (obstacle() !== null) context.skip(obstacle()!)
  const { machine } = await machineInNetwork()
  await machine.run(step('Install') + step('Configure', 1) + ENABLE_METRICS + step('Start'))
  const daemon = await daemonOf(machine)

  await machine.run('echo FLANNELETTE_WORKERS=2 >>/etc/default/flannelette')
  expect(await machine.attempt(step('Upgrade'))).toMatchObject({
    exitCode: 0,
    stderr: expect.stringContaining('the previous daemon still runs'),
  })
  expect(await daemonOf(machine)).toEqual(daemon)

  await machine.run('cp /bin/sleep /opt/flanneld; systemd-run --service-type=exec /opt/flanneld 600')
  await machine.run('dpkg --remove flannelette')
  await machine.run('ls /run/flannel/subnet.env /var/lib/flannelette/lease.json /etc/default/flannelette')
})
