// The packages that a Debian 13 builds with only its own Node and npm, and the life of the .deb that depends on nodejs.
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest'
import { packageVersion } from '../../../src/base/version.ts'
import { run } from '../../../src/host/command.ts'
import { KEEPER_SERVICE } from '../../../src/setup/services/service.ts'
import { CLEAN_ROOT, CleanMachine } from '../../support/package/clean-machine.ts'
import { Switch } from '../../support/package/container-host.ts'
import { packageObstacle, packDeb } from '../../support/package/release.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

const NODE_ROOT = '/var/cache/flannelette-test/trixie-node'
const ARCHITECTURE = process.arch.replace('x64', 'amd64')

/** Arguments: root, clone, directory for /mnt. Packs this build with the programs of that root, from this machine's cache of npm. */
const PACK_IN_ROOT = `
registry=$(npm config get registry) cache=$(npm config get cache)
mkdir "$2/overlay" && mount -t tmpfs tmpfs "$2/overlay" && cd "$2/overlay" && mkdir upper work root
mount -t overlay overlay -o "lowerdir=$0,upperdir=upper,workdir=work" root
mkdir root/clone root/cache
mount --bind "$1" root/clone && mount --bind "$cache" root/cache && mount --bind "$2" root/mnt
mount --rbind /proc root/proc && mount --rbind /dev root/dev
chroot root env -i PATH=/usr/bin npm_config_cache=/cache npm_config_registry="$registry" npm_config_offline=true \\
  bash /clone/src/build/package/dist.sh --out /mnt`

/** The host has no mirror, so the upgrade is made of the installed files. */
const UPGRADE_NODEJS = `
mkdir -p /tmp/nodejs/DEBIAN && cp --parents /usr/bin/node /tmp/nodejs
dpkg --status nodejs | grep -E '^(Package|Version|Architecture|Multi-Arch|Maintainer|Depends|Provides|Description):' |
  sed '/^Version:/s/$/+1/' >/tmp/nodejs/DEBIAN/control
dpkg-deb --build /tmp/nodejs
apt-get install -y /tmp/nodejs.deb`

/** The libraries of nodejs depend on it, and without a mirror nothing would bring them back after its removal. */
const KEEP_LIBRARIES = "sed -i -E '/^Package: (node-|libnode)/,/^$/{/^Depends:/d}' /var/lib/dpkg/status"

const INSTALL = 'apt-get install -y ./flannelette_*.deb'
const INSTALL_BUNDLED = 'apt-get install -y ./bundled/flannelette.deb'

const release = mkdtempSync(join(tmpdir(), 'flannelette-host-node-'))
const obstacle = packageObstacle(NODE_ROOT, CLEAN_ROOT)

beforeAll(async () => {
  if (obstacle !== null) return
  await run(['unshare', '--mount', 'sh', '-ec', PACK_IN_ROOT, NODE_ROOT, ROOT, release], { timeoutMs: 600_000 })
  mkdirSync(`${release}/bundled`)
  copyFileSync(await packDeb(ROOT), `${release}/bundled/flannelette.deb`)
  copyFileSync('/usr/bin/etcd', `${release}/etcd`)
}, 1_200_000)

beforeEach((context) => {
  if (obstacle !== null) context.skip(obstacle)
})

afterAll(() => rmSync(release, { recursive: true }))

/** The link of a process whose program has been replaced ends in "(deleted)". */
async function expectAllToRunOn(host: CleanMachine, node: string): Promise<void> {
  const program = await host.run(`realpath ${node}`)
  await host.run('flannelette status --wait --for ready --timeout 2m')
  for (const unit of ['flannelette', KEEPER_SERVICE]) {
    expect(await host.run(`readlink /proc/$(systemctl show --property=MainPID --value ${unit})/exe`), unit).toBe(
      program,
    )
  }
  expect(await host.run('echo {} | env -i CNI_COMMAND=VERSION /opt/cni/bin/flannel')).toContain('supportedVersions')
}

test("the README's patterns name one file each, and arm64 gets a .deb too", async () => {
  const version = packageVersion()
  expect(readdirSync(release).filter((name) => name.startsWith('flannelette'))).toEqual([
    `flannelette-${version}-linux-${ARCHITECTURE}.tar.gz`,
    `flannelette_${version}_${ARCHITECTURE}.deb`,
  ])
  await run(['env', '-C', release, 'sha256sum', '--check', 'SHA256SUMS'])
  const deb = `${release}/without-node/flannelette_${version}_arm64.deb`
  expect(await run(['dpkg-deb', '--field', deb, 'Depends'])).toContain('nodejs (>= 20.19)')
  const contents = await run(['dpkg-deb', '--contents', deb])
  expect(contents.match(/\w+\/koffi\.node/g)).toEqual(['linux_arm64/koffi.node'])
})

test('a node follows an upgrade of nodejs, and changes between both kinds of .deb', async () => {
  const host = await CleanMachine.boot(new Switch().connect(1), release, { root: NODE_ROOT })
  const fromTarball = 'tar -xzf flannelette-*.tar.gz -C /tmp && /tmp/flannelette-*/bin/flannelette --version'
  expect(await host.run(fromTarball)).toBe(packageVersion())
  // Another Node that comes first in PATH must not be used.
  await host.run(`cp etcd /usr/bin; ln -s /bin/false /usr/local/bin/node; ${INSTALL}`)
  expect(await host.run('flannelette init')).toContain('flannelette join')
  await host.run('flannelette install-cni /opt/cni/bin/flannel')
  await expectAllToRunOn(host, '/usr/bin/node')

  await host.run(UPGRADE_NODEJS)
  await expectAllToRunOn(host, '/usr/bin/node')

  await host.run(`${INSTALL_BUNDLED}; mv /usr/bin/node /tmp/node`)
  await expectAllToRunOn(host, '/usr/lib/flannelette/node')

  await host.run(`mv /tmp/node /usr/bin/node; ${INSTALL}`)
  await expectAllToRunOn(host, '/usr/bin/node')

  await host.run('dpkg --purge flannelette')
  expect(await host.run("find /etc/systemd /usr/lib -name 'flannelette*'")).toBe('')
})

test('a removal of nodejs loses nothing, and the printed command starts the node again', async () => {
  const lan = new Switch()
  const host = await CleanMachine.boot(lan.connect(1), release, { root: NODE_ROOT, target: 'default.target' })
  await host.run(`cp etcd /usr/bin; ${UPGRADE_NODEJS}; mv /tmp/nodejs.deb /srv; ${INSTALL}; flannelette init`)
  await host.run(KEEP_LIBRARIES)
  const identity = () =>
    host.run('cat /run/flannel/subnet.env; md5sum /etc/default/flannelette /etc/flannelette/*.{pem,key}')
  const before = await identity()

  const remedy = 'apt-get install ./flannelette_*.deb'
  expect(await host.run('apt-get remove -y nodejs')).toContain(remedy)
  await host.reboot(() => lan.connect(1))
  const states = await host.run(`systemctl is-active flannelette-etcd ${KEEPER_SERVICE}`)
  expect(states).toBe('active\ninactive')
  // With a mirror, apt finds nodejs by itself.
  const reinstall = `${remedy} -y /srv/nodejs.deb`
  await host.run(reinstall)
  await host.run('flannelette status --wait --for ready --timeout 2m')
  expect(await host.run(`systemctl is-enabled flannelette ${KEEPER_SERVICE}`)).toBe('enabled\nenabled')
  expect(await identity()).toBe(before)

  // A later purge cannot undo init, and says how to.
  expect(await host.run('apt-get remove -y nodejs; dpkg --purge flannelette')).toContain('purge it alone')
  await host.run(`${reinstall}; apt-get purge -y flannelette`)
  expect(await host.run("find /etc -name '*flannelette*'")).toBe('')

  await host.run(`${INSTALL}; flannelette init; apt-get purge -y flannelette nodejs`)
  expect(await host.run("find /etc -name '*flannelette*'")).toBe('')
})

test('a host without a suitable nodejs refuses the .deb, and keeps the package that works', async () => {
  const host = await CleanMachine.boot(new Switch().connect(1), release)
  await host.run(INSTALL_BUNDLED)
  expect(await host.attempt('dpkg -i flannelette_*.deb')).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining('nodejs (>= 20.19)'),
  })
  expect(await host.run('flannelette --version')).toBe(packageVersion())
})
