// The quick start of the README, word for word. Then the same hosts run the example of Compose, and the second replaces the first.
// The hosts reach no mirror, so they have Debian's packages and the image already.
import { expect, test } from 'vitest'
import { quickStart } from '../../support/docs/quick-start.ts'
import { expectShown } from '../../support/docs/shown-output.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { ComposeSite } from '../../support/package/compose-site.ts'
import { MANAGER_ROOTS } from '../../support/package/container-host.ts'
import { packageObstacle, packInto } from '../../support/package/release.ts'
import { JOIN_LINE } from '../../support/package/web-container.ts'

test.for([
  [12, 13],
  [13, 12],
] as const)('with Debian %i first and Debian %i second', { timeout: 2_700_000 }, async (versions, context) => {
  const obstacle = packageObstacle(...Object.values(MANAGER_ROOTS))
  if (obstacle !== null) context.skip(obstacle)
  const shared = temporaryDirectory()
  await packInto(shared)
  const site = new ComposeSite(
    'docker',
    versions.map((debian) => ({ debian })),
    shared,
  )
  // Debian starts this service when it installs etcd-server. The second host keeps it, and later runs the store beside it.
  const [first, second] = await Promise.all([1, 2].map((number) => site.install(number, 'systemctl enable --now etcd')))

  const blocks = quickStart()
  expect(blocks).toHaveLength(2)
  const printed: string[] = []
  let response = ''
  for (const [index, { commands, shown }] of blocks.entries()) {
    printed[index] = ''
    for (const line of commands) {
      const command = line.replace(JOIN_LINE, () => JOIN_LINE.exec(printed[0]!)![0])
      response = await site.host(index + 1).run(`exec 2>&1; ${command}`)
      printed[index] += `${response}\n`
    }
    expectShown(printed[index], shown)
  }
  expect(response).toBe('hello')
  expect(printed[0]).toContain(/wget -qO- ([\d.]+)/.exec(blocks[1]!.commands.at(-1)!)![1])
  // The addresses of the README's example of `why` are in the half of the subnet that Docker does not use.
  const { stdout: verdict } = await first!.attempt('flannelette why 10.244.1.2 10.244.2.2 --tcp 80')
  expect(verdict).toContain('outside 10.244.1.128/25')
  expect(verdict).not.toContain('Start a pod')
  await first!.run('docker rm -f hello')

  site.writeComposeFile('10.244.1.192')
  for (const number of [1, 2]) await site.startService(number)
  await site.expectNextVisit('after the quick start')

  site.lan.disconnect(1)
  await first!.cutPower()
  expect(await second!.run('flannelette init --same-host --yes 2>&1')).toMatch(JOIN_LINE)
  await second!.run('flannelette remove-node 192.0.2.1 --yes')
  await second!.run('flannelette status --wait --for healthy --timeout 2m')
})
