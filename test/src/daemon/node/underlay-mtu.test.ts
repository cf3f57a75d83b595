// A node whose underlay gets another MTU while it runs: device, workers, subnet.env and status follow together, or the log has
// the reason.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { IPV4_OVERHEAD_BYTES } from '../../../../dataplane/encap/overhead.ts'
import { FlanneletteError } from '../../../../src/base/errors.ts'
import { ETH0, reassignSubnet } from '../../../support/host/agent-host.ts'
import { following, OLD_TEXT } from '../../../support/host/following-host.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const MOMENT_MS = 50
/** Interval of the checks. */
const NEXT_CHECK_MS = 10_000
const overlayOf = (underlay: number) => underlay - IPV4_OVERHEAD_BYTES.vxlan

type Node = Awaited<ReturnType<typeof following>>

/** The overlay's MTU in the report, the backend and subnet.env. */
const mtus = ({ agent, backend, env }: Node) => [
  agent.report().node?.tunnels[0].mtuBytes,
  backend.local?.tunnels[0].mtuBytes,
  Number(/^FLANNEL_MTU=(\d+)$/m.exec(env() ?? '')?.[1]),
]
const everywhere = (underlay: number) => Array<number>(3).fill(overlayOf(underlay))

test.each([
  ['smaller', 1400],
  ['larger', 9000],
])('a %s one is in force everywhere within a moment, logged once, and nothing else changes', async (_, mtu) => {
  const node = await following()
  node.carry([OLD_TEXT], mtu)
  await node.clock.advance(MOMENT_MS)
  expect(mtus(node)).toEqual(everywhere(mtu))
  expect(node.env()).toContain('FLANNEL_SUBNET=')
  await node.clock.advance(NEXT_CHECK_MS)
  const [line, ...more] = node.log.of('mtu-changed')
  expect(more).toEqual([])
  expect(line?.message).toContain(`underlay ${mtu} − overhead 50 = ${overlayOf(mtu)}, it was 1450`)
  expect(line?.message).toContain('existing ones keep theirs')
  expect([node.revision(), node.agent.state]).toEqual([node.written, 'ready'])
})

test('however often the host changes, the interface is checked twice a second at most; the last change counts', async () => {
  const node = await following()
  for (const mtu of [1400, 1300, 9000, 1420]) {
    node.carry([OLD_TEXT], mtu)
    await node.clock.advance(MOMENT_MS)
    expect(mtus(node)).toEqual(everywhere(1400))
  }
  await node.clock.advance(500)
  expect(mtus(node)).toEqual(everywhere(1420))
  expect(node.log.of('mtu-changed')).toHaveLength(2)
})

test('an MTU that the config fixes does not change: a warning is logged, and that a smaller interface loses packets', async () => {
  const node = await following({}, '{"Network":"10.244.0.0/16","Backend":{"Type":"vxlan","MTU":1500}}')
  node.carry([OLD_TEXT], 1400)
  await node.clock.advance(NEXT_CHECK_MS)
  expect(mtus(node)).toEqual(everywhere(1500))
  const logged = node.log.of('underlay-mtu-unfollowed')
  expect(logged).toHaveLength(1)
  expect(logged[0]?.message).toMatch(
    /1400 now, the overlay keeps 1450: Backend\.MTU 1500 .*larger than the interface's 1400/,
  )
})

test('one that is too small is not followed, and the log has no line when it ends', async () => {
  const node = await following()
  node.carry([OLD_TEXT], 600)
  await node.clock.advance(NEXT_CHECK_MS)
  expect(mtus(node)).toEqual(everywhere(1500))
  expect(node.log.of('underlay-mtu-unfollowed')[0]?.message).toContain('at least 576 are needed')
  node.carry([OLD_TEXT], 1500)
  await node.clock.advance(NEXT_CHECK_MS)
  expect([node.log.of('underlay-mtu-unfollowed').length, node.log.of('mtu-changed').length]).toEqual([1, 0])
})

test('a change that fails is tried again, and until then no file has it', async () => {
  const node = await following()
  node.backend.updateFailures.push(new FlanneletteError('host-command', 'ip: Operation not permitted'))
  node.carry([OLD_TEXT], 1400)
  await node.clock.advance(MOMENT_MS)
  expect([mtus(node), node.log.of('underlay-unfollowed').length]).toEqual([everywhere(1500), 1])
  await node.clock.advance(NEXT_CHECK_MS)
  expect([mtus(node), node.log.of('mtu-changed').length]).toEqual([everywhere(1400), 1])
})

test('a move to an interface with another MTU takes that as well', async () => {
  const node = await following()
  const to = { ...ETH0, name: 'eth1', addresses: [ETH0.addresses[0] + 76], mtuBytes: 1400 } as const
  node.choose(to)
  node.carry([])
  await node.clock.advance(NEXT_CHECK_MS)
  expect(node.backend.local).toMatchObject({
    underlayInterface: 'eth1',
    tunnels: [{ underlayAddress: to.addresses[0] }],
  })
  expect(mtus(node)).toEqual(everywhere(1400))
})

test('a lease that is lost in the middle of it leaves no subnet.env behind', async () => {
  const node = await following()
  let finish = () => {}
  node.backend.update = () =>
    new Promise<void>((resolve) => {
      finish = resolve
    })
  node.carry([OLD_TEXT], 1400)
  await node.clock.advance(MOMENT_MS)
  reassignSubnet(node, node.agent)
  await node.clock.advance(1000)
  finish()
  await node.agent.lost
  expect(node.env()).toBeNull()
})

test('Docker options that are made from subnet.env follow with it', async () => {
  const dockerOptsFile = `${temporaryDirectory()}/docker_opts.env`
  const node = await following({ dockerOptsFile })
  const option = () => /--mtu=(\d+)/.exec(readFileSync(dockerOptsFile, 'utf8'))?.[1]
  expect(option()).toBe('1450')
  node.carry([OLD_TEXT], 1400)
  await node.clock.advance(MOMENT_MS)
  expect(option()).toBe('1350')
})
