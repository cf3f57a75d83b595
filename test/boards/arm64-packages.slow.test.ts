// The packages for arm64, which run on the board's Node. arm64.slow.test.ts has the life of a node from the .deb.
import { expect, test } from 'vitest'
import { BoardNode, boardObstacle } from '../support/boards/board-node.ts'
import { ARM64_BOARD } from '../support/boards/boards.ts'
import { arm64DebPackage, arm64TarballPackage } from '../support/boards/packages.ts'

const TRANSFER_BYTES = 200_000

async function tarballBesideDeb(disk: string): Promise<string> {
  await arm64DebPackage(disk)
  return arm64TarballPackage(disk)
}

test('the tarball installs and forwards, and dpkg refuses the .deb without the package nodejs', async (context) => {
  const obstacle = boardObstacle(ARM64_BOARD)
  if (obstacle !== null) context.skip(obstacle)
  const node = await BoardNode.install({ ...ARM64_BOARD, package: tarballBesideDeb })
  await node.shell.run('echo 1 >/proc/sys/net/ipv4/ip_forward')
  await node.startDaemon()
  await node.expectEcho(await node.addPod(), TRANSFER_BYTES)

  await node.shell.run('dpkg --remove --force-depends nodejs')
  expect(await node.shell.attempt('dpkg -i /flannelette.deb')).toMatchObject({
    exitCode: 1,
    output: expect.stringContaining('depends on nodejs (>= 20.19'),
  })
})
