// Remedies that change the services of a host and the networks of its engine. Each runs as printed, and must cure its fault.
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { MANAGER_ROOTS, Switch, startDocker } from '../../support/package/container-host.ts'
import { packageObstacle, packInto } from '../../support/package/release.ts'
import { BUSYBOX_IMAGE } from '../../support/package/web-container.ts'

/** A fault, the command that it fails, and the remedy in the output. Each row starts from the state after the last one. */
const FAULTS: readonly (readonly [string, string, RegExp])[] = [
  ['systemctl enable flannelette', 'flannelette init', /systemctl disable [^,]+/],
  ['systemctl stop flannelette', 'flannelette doctor', /systemctl (re)?start [\w.]+/],
  ['systemctl stop docker.socket docker', 'flannelette docker-network', /systemctl start \w+/],
  [
    `docker create --name NAME --network flannelette ${BUSYBOX_IMAGE} httpd`,
    'flannelette docker-network --remove',
    /docker network disconnect [^"]+/,
  ],
  ['docker network create flannelette', 'flannelette docker-network', /docker network rm \w+/],
  ['true', 'flannelette podman-network', /flannelette docker-network --remove/],
  [
    'flannelette podman-network --remove; podman network create flannelette',
    'flannelette podman-network',
    /podman network rm \w+/,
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
  for (const [fault, command, remedy] of FAULTS) {
    await host.run(fault)
    const refusal = await host.attempt(`${command} 2>&1`)
    expect(refusal, fault).toMatchObject({ exitCode: 1, stdout: expect.stringMatching(remedy) })
    await host.run(remedy.exec(refusal.stdout)![0])
    await host.run(command)
  }
})
