// A removal of the package keeps a host in its network, and only a purge takes it out, also one that comes after a reboot.
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import type { CleanMachine } from '../../support/package/clean-machine.ts'
import { CONTAINER_ROOTS, Switch } from '../../support/package/container-host.ts'
import { packageObstacle, packInto } from '../../support/package/release.ts'
import {
  containersStep,
  expectTrueAddresses,
  HOST_POLL,
  JOIN_LINE,
  WebContainer,
} from '../../support/package/web-container.ts'

/** apt has logged the purge of an earlier installation. */
const OLD_PURGE = `
mkdir -p /var/log/apt
printf '%s\\n' 'Start-Date: 2020-01-01' 'Purge: flannelette:amd64 (0.1.0)' 'End-Date: 2020-01-01' >>/var/log/apt/history.log`

const PACKAGES = [
  {
    name: '.deb',
    install: 'dpkg --install flannelette_*.deb',
    remove: `${OLD_PURGE}\ndpkg --remove flannelette`,
    purge: 'dpkg --purge flannelette',
  },
  {
    name: 'tarball',
    install: 'tar -xzf flannelette-*.tar.gz -C /tmp; /tmp/flannelette-*/install',
    remove: '/usr/local/lib/flannelette/uninstall',
    purge: '/usr/local/lib/flannelette/uninstall --purge',
  },
]

const START_WEB = containersStep('Podman')
const STOP_WEB = 'podman stop --time 0 web'

const identityOf = (host: CleanMachine) =>
  host.run('cat /run/flannel/subnet.env; md5sum /etc/default/flannelette /etc/flannelette/*.{pem,key}')

test.for(PACKAGES)('a node resumes after a removal of the $name, and a later purge leaves', async (kind, context) => {
  const root = CONTAINER_ROOTS[12]
  const obstacle = packageObstacle(root)
  if (obstacle !== null) context.skip(obstacle)
  const shared = temporaryDirectory()
  await packInto(shared)
  const lan = new Switch()
  const [first, second] = await Promise.all([lan.boot(1, root, shared), lan.boot(2, root, shared)])
  await Promise.all([first, second].map((host) => host.run(`systemctl disable --now etcd; ${kind.install}`)))
  await second.run(JOIN_LINE.exec(await first.run('flannelette init'))![0])
  await first.run(`flannelette add-member 192.0.2.2 member; ${START_WEB}`)
  await second.run(`flannelette join --member member; ${START_WEB}`)
  const identity = await identityOf(second)
  const nodes = () => first.run('flannelette nodes')

  expect(await second.run(kind.remove)).toContain('this host keeps its subnet')
  expect(await second.run("pgrep --full 'launcher.cjs ru[n]' || command -v flannelette || true")).toBe('')
  await second.run(STOP_WEB)
  await second.reboot(() => lan.connect(2))
  // A store of two members answers only while both run.
  await expect.poll(nodes, HOST_POLL).toMatch(/^host2 .* yes$/m)
  // Other hosts reach the member through the gate, which runs from the copy of the program.
  await expect.poll(() => first.run('flannelette nodes 2>&1'), HOST_POLL).toMatch(/192\.0\.2\.2 \(etcd \S+, healthy/)

  await second.run(`${kind.install}; flannelette status --wait --for ready --timeout 2m`)
  expect(await identityOf(second)).toBe(identity)
  await expectTrueAddresses(new WebContainer(first, 'podman'), new WebContainer(second, 'podman'))
  expect(await second.run("find /usr -name 'flannelette-removed'")).toBe('')

  await second.run(`${kind.remove}; ${STOP_WEB}`)
  await second.reboot(() => lan.connect(2))
  await expect.poll(nodes, HOST_POLL).toContain('host2')
  expect(await second.run(`${kind.purge} 2>&1`)).toContain('released the lease')
  await expect.poll(nodes, HOST_POLL).not.toContain('host2')
  expect(await second.run("find /etc /usr /var/lib -xdev -name '*flannelette*' ! -name '*.lock'")).toBe('')
  expect(await second.run('podman network ls --quiet')).toBe('podman')
})
