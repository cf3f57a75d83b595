// The backends aws-vpc and gce under the faults of a cloud: each ends in the right routes or in a true condition. Every
// listing of the lab's cloud has a page break, and in AWS host3 has a second route table.
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { afterEach, describe, expect, test } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { endProcesses, identify } from '../../../src/host/process.ts'
import { withManualRoute, withoutRoute } from '../../../src/learn/lab/cloud/manual-routes.ts'
import { vpcTables, withForwarding } from '../../../src/learn/lab/cloud/vpc.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { hostFiles, labFiles } from '../../../src/learn/lab/lab-state.ts'
import { askLab } from '../../../src/learn/lab/why.ts'
import { isReady } from '../../../src/model/status/node-state.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { askDoctor, askPing } from '../../support/lab/ask-in-host.ts'
import {
  cloudCalls,
  cloudConditions,
  cloudLabOptions,
  expectCloudRoutes,
  PROVIDERS,
} from '../../support/lab/cloud-under-test.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { eventually, expectPodsReachEachOther, labUnderTest, statusOf } from '../../support/lab/lab-under-test.ts'
import { SteadyPing } from '../../support/lab/steady-ping.ts'
import { faultOf } from '../../support/scenarios/lab-faults.ts'
import { expectRemedyShowsPing } from '../../support/trace/typed-capture.ts'
import { answerOf, servingCommand } from '../../support/web/served-page.ts'

const LIMIT_MS = 60_000
/** Long enough for each daemon to check its routes twice. */
const TWO_CHECKS_MS = 3000
const SUBNET2 = '10.244.2.0/24'
const NODES = [1, 2, 3].map((number) => [`host${number}`, `10.244.${number}.0/24`] as const)
const WORDS = {
  'aws-vpc': { create: 'ec2:CreateRoute', list: 'ec2:DescribeRouteTables', noForwarding: 'cloud-source-check-on' },
  gce: { create: 'compute.routes.create', list: 'compute.routes.list', noForwarding: 'cloud-ip-forward-off' },
} as const

const command = (lab: Lab, line: string) =>
  attempt(flannelette(...line.split(' '), '--name', lab.name), { timeoutMs: LIMIT_MS })

const deleteRoute = (lab: Lab, destination: string) => lab.changeCloud((vpc) => withoutRoute(vpc, { destination }))

const setRoute = (lab: Lab, destination: string, target: string) =>
  lab.changeCloud((vpc) => withManualRoute(vpc, { destination }, target))

function expectCondition(lab: Lab, host: string, wanted: { code: string; subject?: string }): Promise<void> {
  return eventually(() => expect(cloudConditions(lab, host)).toContainEqual(expect.objectContaining(wanted)), LIMIT_MS)
}

/** Waits until the routes are those of the nodes and `others`, and no daemon has a complaint. */
function expectSettled(lab: Lab, others: readonly (readonly [string, string])[] = []): Promise<void> {
  return eventually(() => {
    expectCloudRoutes(lab, [...NODES, ...others])
    for (const [host] of NODES)
      expect([host, statusOf(lab, host).state, cloudConditions(lab, host)]).toEqual([host, 'ready', []])
  }, LIMIT_MS)
}

/** The pod of host2 does not answer, its daemon is not ready, and `why` names this step of the cloud. */
async function expectUnreachable(lab: Lab, step: string): Promise<void> {
  expect(await lab.ping('pod1.1', 'pod2.1', { waitMs: 300 })).toMatchObject({ received: 0 })
  await eventually(() => expect(isReady(statusOf(lab, 'host2').conditions ?? [])).toBe(false))
  expect(await askLab(lab, 'pod1.1', 'pod2.1', {})).toMatchObject({ verdict: 'no', obstacle: { where: 'cloud', step } })
}

/** Checks that no ping to host2 is lost, and no route is written, during some work and the recovery from it. */
async function withoutHarm(lab: Lab, work: () => Promise<void>): Promise<void> {
  const writes = cloudCalls(lab, 'call-done')
  const steady = new SteadyPing(lab.namespace('pod3.1'), lab.endpoint('pod2.1').address)
  await steady.nextAnswer()
  await work()
  await lab.heal()
  await expectSettled(lab)
  expect((await steady.end()).lost).toEqual([])
  expect(cloudCalls(lab, 'call-done')).toEqual(writes)
}

describe.each(PROVIDERS)('a lab with %s', (backend) => {
  const lab = labUnderTest(cloudLabOptions(backend, 'faults'))
  const words = WORDS[backend]

  afterEach(async () => {
    await lab().heal()
    await expectSettled(lab())
    await expectPodsReachEachOther(lab(), 1)
  })

  test('has each route in every table, and writes none again at a check or a restart', async () => {
    expect(vpcTables(lab().report().cloud!)).toHaveLength(backend === 'gce' ? 1 : 2)
    await withoutHarm(lab(), () => lab().stopAndStart('host2'))
  })

  test('is followed by why, doctor and ping, and trace says why it cannot', async () => {
    const { verdict, legs } = await askLab(lab(), 'pod1.1', 'pod3.1', {})
    expect(verdict).toBe('yes')
    expect(legs[0]!.decisions).toContainEqual(expect.objectContaining({ where: 'cloud', result: 'passed' }))
    expect((await askDoctor(lab(), 'host1', '--peers')).failed).toEqual([])
    expect((await askPing(lab(), 'host1', 'host3', '-c', '1')).result).toBe('reached')
    const trace = await attempt(flannelette('trace', '--lab', lab().name))
    expect(trace).toMatchObject({
      exitCode: 2,
      stderr: expect.stringMatching(/flannelette trace --connections$/m),
    })
    await expectRemedyShowsPing(trace.stderr, lab().namespace('host1'), () => lab().ping('pod1.1', 'pod2.1'))
  })

  test('shows the routes of the cloud on its web page', async () => {
    const { url } = await servingCommand('lab', 'web', '--name', lab().name)
    const routes = expect.arrayContaining([{ subnet: SUBNET2, via: 'host2', device: 'eth0' }])
    expect(await answerOf(`${url}tables?host=host3`)).toMatchObject({ origin: 'cloud', routes })
  })

  test('restores a route that `lab route` has deleted, and shows it', async () => {
    const { stdout, exitCode } = await command(lab(), `lab route delete ${SUBNET2} --json`)
    expect([exitCode, JSON.parse(stdout).cloud.provider]).toEqual([0, backend])
    await expectSettled(lab())
    expect((await command(lab(), 'lab status')).stdout).toMatch(/ 10\.244\.2\.0\/24 +host2\n/)
    expect((await command(lab(), 'lab logs cloud -c 1')).stdout).toMatch(/call-done host2: .*10\.244\.2\.0\/24/)
  })

  test('takes its route back from another instance', async () => {
    await setRoute(lab(), SUBNET2, 'host3')
    await expectSettled(lab())
  })

  test('reports a foreign route to its subnet, and never changes it', async () => {
    await setRoute(lab(), SUBNET2, 'gateway')
    await expectCondition(lab(), 'host2', { code: 'cloud-route-foreign' })
    await expectUnreachable(lab(), 'route')
    await lab().stopAndStart('host2')
    await expectCondition(lab(), 'host2', { code: 'cloud-route-foreign' })
    expectCloudRoutes(lab(), [NODES[0]!, ['gateway', SUBNET2], NODES[2]!])
    await deleteRoute(lab(), SUBNET2)
  })

  test('removes a stale route, and leaves those of others', async () => {
    const others = [
      ['deleted', '10.99.0.0/24'],
      ['host1', '10.99.1.0/24'],
      ['gateway', '10.244.200.0/24'],
    ] as const
    for (const [target, subnet] of others) await setRoute(lab(), subnet, target)
    await setRoute(lab(), '10.244.9.0/24', 'deleted')
    await expectSettled(lab(), others)
    await pause(TWO_CHECKS_MS)
    await expectSettled(lab(), others)
    for (const [, subnet] of others) await deleteRoute(lab(), subnet)
  })

  test('names a reached quota, and writes its route once there is room', async () => {
    await lab().fault(faultOf('quota'))
    await deleteRoute(lab(), SUBNET2)
    await expectCondition(lab(), 'host2', { code: 'cloud-quota-reached' })
    await expectUnreachable(lab(), 'route')
    expect(await lab().ping('pod1.1', 'pod3.1')).toMatchObject({ received: 1 })
  })

  test('names a missing permission by its action', async () => {
    await lab().fault(faultOf(`denied ${words.create}`))
    await deleteRoute(lab(), SUBNET2)
    await expectCondition(lab(), 'host2', { code: 'cloud-permission-missing', subject: words.create })
    await expectUnreachable(lab(), 'route')
    await lab().fault(faultOf(`denied ${words.list}`))
    await expectCondition(lab(), 'host1', { code: 'cloud-permission-missing', subject: words.list })
  })

  test('names an instance that may not forward', async () => {
    await lab().fault(faultOf('source-check host2'))
    await expectCondition(lab(), 'host2', { code: words.noForwarding })
    await expectUnreachable(lab(), 'forwarding')
    expect(await lab().ping('pod2.1', 'host1', { waitMs: 300 })).toMatchObject({ received: 0 })
    expect(await lab().ping('host1', 'host2')).toMatchObject({ received: 1 })
  })

  if (backend === 'aws-vpc') {
    test('turns the source/destination check off again', async () => {
      await lab().changeCloud((vpc) => withForwarding(vpc, 'host2', false))
      await expect.poll(() => lab().report().cloud?.instances[1]?.mayForward, { timeout: LIMIT_MS }).toBe(true)
    })
  }

  test('says that it is throttled, and repairs a route while some calls are', async () => {
    await lab().fault(faultOf('throttle 100'))
    await expectCondition(lab(), 'host2', { code: 'cloud-throttled' })
    await lab().fault(faultOf('throttle 20'))
    await deleteRoute(lab(), SUBNET2)
    await eventually(() => expectCloudRoutes(lab(), NODES), LIMIT_MS)
  })

  test('forwards with expired credentials, and fetches new ones', () =>
    withoutHarm(lab(), async () => {
      await lab().fault(faultOf('credentials-expired'))
      await expectCondition(lab(), 'host2', { code: 'cloud-credentials-unusable' })
    }))

  test.each(['api-away', 'metadata-away'])('forwards during %s, also through a restart', (fault) =>
    withoutHarm(lab(), async () => {
      await lab().fault(faultOf(fault))
      await lab().stopAndStart('host2')
      await expectCondition(lab(), 'host2', { code: 'cloud-unreachable' })
      expect(statusOf(lab(), 'host2').state).toBe('degraded')
    }),
  )

  test('forwards without its stand-in, which `lab heal` starts again', () =>
    withoutHarm(lab(), async () => {
      await endProcesses([identify(lab().report().cloud!.standInPid!)!], 1000)
      const status = await command(lab(), 'lab status')
      expect(status).toMatchObject({ exitCode: 1, stdout: expect.stringContaining('simulated cloud is not running') })
    }))

  test('has no credential in a log, a status or a bundle after all these faults', async () => {
    await lab().fault(faultOf('credentials-expired'))
    await expectCondition(lab(), 'host2', { code: 'cloud-credentials-unusable' })
    const bundle = join(temporaryDirectory(), 'bundle.tar.gz')
    await lab().exec('host2', flannelette('doctor', '--bundle', bundle), { timeoutMs: LIMIT_MS })
    const texts = [
      execFileSync('tar', ['-xzOf', bundle], { encoding: 'utf8' }),
      (await lab().exec('host2', flannelette('status', '-o', 'json'))).stdout,
      readFileSync(hostFiles(lab().name, 'host2').log, 'utf8'),
    ]
    for (const text of texts) expect(text).toContain('cloud-credentials-unusable')
    // Every key, secret and token of the stand-in says that it is made up.
    expect(texts.join().match(/.*made-?up.*/gi)).toBeNull()
    expect((await attempt(['grep', '-rilE', 'made-?up', labFiles(lab().name).directory])).stdout).toBe('')
  })
})
