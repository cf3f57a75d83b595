// Remedies that change the services of a host and the networks of its engine. Each runs as printed, and must cure its fault.

import { expect, test } from 'vitest'
import { printedSteps, runSteps } from '../../support/commands/remedy-steps.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import type { CleanMachine } from '../../support/package/clean-machine.ts'
import { MANAGER_ROOTS, Switch, startDocker } from '../../support/package/container-host.ts'
import { packageObstacle, packInto } from '../../support/package/release.ts'
import { BUSYBOX_IMAGE, HOST_POLL } from '../../support/package/web-container.ts'

/** The host reaches no mirror, so its installed etcd moves into a repository on its own disk. */
const UNINSTALL_ETCD = `
mkdir -p /srv/etcd/DEBIAN; cd /srv
cp --parents /usr/bin/etcd etcd
dpkg --status etcd-server | grep -E '^(Package|Version|Architecture|Maintainer|Description):' >etcd/DEBIAN/control
dpkg-deb -Znone --build etcd
cp etcd/DEBIAN/control Packages
printf 'Filename: ./etcd.deb\\nSize: %s\\nSHA256: %.64s\\n' $(stat -c %s etcd.deb) "$(sha256sum etcd.deb)" >>Packages
rm -f /etc/apt/sources.list.d/*
echo 'deb [trusted=yes] file:/srv ./' >/etc/apt/sources.list
dpkg --remove etcd-server; apt-get update`

/**
 * A fault, the command that it fails, and words of the step that cures it: a remedy may offer alternatives. Each row starts
 * from the state after the last one.
 */
const FAULTS: readonly (readonly [string, string, string])[] = [
  [UNINSTALL_ETCD, 'flannelette init --engine none', 'apt-get install'],
  ['flannelette leave --yes; systemctl enable flannelette', 'flannelette init --engine none', 'systemctl disable'],
  ['true', 'flannelette cleanup --dry-run', 'kill'],
  ['systemctl stop flannelette', 'flannelette doctor', 'start flannelette'],
  ['systemctl stop docker.socket docker', 'flannelette docker-network', 'systemctl start'],
  [
    `docker create --name NAME --network flannelette ${BUSYBOX_IMAGE} httpd`,
    'flannelette docker-network --remove',
    'docker network disconnect',
  ],
  ['docker network create flannelette', 'flannelette docker-network', 'docker network rm'],
  ['true', 'flannelette podman-network', 'flannelette docker-network --remove'],
  [
    'flannelette podman-network --remove; podman network create flannelette',
    'flannelette podman-network',
    'podman network rm',
  ],
]

test('each command succeeds after the remedy that it has printed', async (context) => {
  const obstacle = packageObstacle(MANAGER_ROOTS[13])
  if (obstacle !== null) context.skip(obstacle)
  const release = temporaryDirectory()
  await packInto(release)
  const host = await new Switch().boot(1, MANAGER_ROOTS[13], release)
  await startDocker(host)
  await host.run('dpkg --install flannelette_*.deb')
  for (const [fault, command, words] of FAULTS) {
    await host.run(fault)
    const refusal = await host.attempt(`${command} 2>&1`)
    expect(refusal, fault).toMatchObject({ exitCode: 1 })
    await follow(host, refusal.stdout, words)
    // A signal takes effect after `kill` has returned.
    await expect.poll(() => host.attempt(command), HOST_POLL).toMatchObject({ exitCode: 0 })
  }
  await restartUpgradedEtcd(host)
  await reloadCorrectedFlags(host)
  await follow(host, await printedBy(host, 'flannelette leave --yes'), 'rm -r')
  expect(
    await host.run("find /etc /var/lib -path '*flannelette*' -type f ! -path '*/dpkg/*' ! -path '/etc/default/*'"),
  ).toBe('')
})

async function printedBy(host: CleanMachine, command: string): Promise<string> {
  return (await host.attempt(`${command} 2>&1`)).stdout
}

/** Runs the first printed step whose command has these words. */
async function follow(host: CleanMachine, printed: string, words: string): Promise<void> {
  const step = printedSteps(printed).find(({ command }) => command!.includes(words))
  expect(step, printed).toBeDefined()
  await runSteps([step!], (line) => host.run(line))
}

async function restartUpgradedEtcd(host: CleanMachine): Promise<void> {
  await host.run('dpkg --install /srv/etcd.deb')
  await follow(host, await printedBy(host, 'flannelette doctor'), 'systemctl restart')
  await expect.poll(() => host.run('flannelette doctor'), HOST_POLL).not.toContain('systemctl restart')
}

async function reloadCorrectedFlags(host: CleanMachine): Promise<void> {
  await host.run('echo FLANNELETTE_HEALTHZ_PORT=eighty >>/etc/default/flannelette')
  const printed = await printedBy(host, 'flannelette doctor')
  await host.run('sed -i s/=eighty/=8081/ /etc/default/flannelette')
  await follow(host, printed, 'systemctl reload')
  await host.run('busybox wget -qO- http://127.0.0.1:8081/healthz')
}
