// The test of all pairs. In each network, either the application works and `doctor --peers --strict` exits with code 0 on
// every host, or doctor fails and its steps lead to that state. The state outlasts a reboot of all hosts, and whatever ran
// on the hosts before still works. A stranger reaches only the published port, and no router sees the address of a pod.
// The test knows no cure: it types only the manual and the printed steps.
import { expect, type TestContext, test } from 'vitest'
import { MANAGER_ROOTS } from '../package/container-host.ts'
import { packageObstacle } from '../package/release.ts'
import { until } from '../until.ts'
import { type NetworkPlan, titleOf } from './choices.ts'
import { PairedNetwork } from './paired-network.ts'
import { SERVICE_PACKAGES } from './site-host.ts'

const LIMIT_MS = 120_000
/** The manual tells the owner to wait this long for a path through the hub. */
const OWNER_PATIENCE_MS = 20_000
/** A fault on one host may hide a fault on another. */
const MAX_ROUNDS_OF_STEPS = 2

const HOST_STATE = `set +e
systemctl --failed --no-legend; flannelette status; ss -Hlnup sport lt :61000
journalctl --boot --priority info --unit 'flannelette' --unit flannelette-names --no-hostname --output cat |
  grep -v '^using ' | tail -n 20 | cut -c 1-400`

function eventually(what: string, check: () => Promise<unknown>, limitMs = LIMIT_MS): Promise<true> {
  return until(() => check().then(() => true as const), { what, limitMs, intervalMs: 2000 })
}

/** Follows doctor until it is content on all hosts. */
async function cure(network: PairedNetwork): Promise<void> {
  const { owner } = network
  let rounds = 0
  let deadline = performance.now() + LIMIT_MS
  for (;;) {
    // Without this wait, doctor would report what is merely still starting.
    await eventually('the application', () => network.expectApplication(), OWNER_PATIENCE_MS).then(
      () => owner.note('the application works'),
      (error: Error) => owner.note(error.message),
    )
    const verdicts = await network.onAll((host) => owner.askDoctor(host))
    if (verdicts.every(({ exitCode }) => exitCode === 0)) return
    let hasNewSteps = false
    for (const verdict of verdicts) {
      if (await owner.followDoctor(verdict)) hasNewSteps = true
    }
    if (hasNewSteps) {
      expect(++rounds, "rounds of doctor's steps").toBeLessThanOrEqual(MAX_ROUNDS_OF_STEPS)
      deadline = performance.now() + LIMIT_MS
      await network.startApplication()
    }
    if (performance.now() > deadline) throw new Error('doctor still fails, and has no further step')
  }
}

async function expectHealthyDoctors(network: PairedNetwork): Promise<void> {
  await network.onAll((host) =>
    eventually(`doctor on ${host.name}`, async () => expect((await network.owner.askDoctor(host)).exitCode).toBe(0)),
  )
}

async function tryNetwork(network: PairedNetwork): Promise<void> {
  await eventually('what was already there', () => network.expectResidents())
  await network.setUp()
  const expectNoLeak = await network.watchRouters()
  await network.startApplication()
  await eventually('what was already there, after the setup', () => network.expectResidents())
  await cure(network)
  await eventually('the application, although doctor finds nothing', () => network.expectApplication())
  await eventually('what was already there, after the steps', () => network.expectResidents())
  await network.expectOutsideNameWithoutService()
  await eventually('the application, after a restart of the names', () => network.expectApplication())
  await network.startBystander()
  await network.expectClosed()

  await network.onAll((host) => host.reboot())
  network.owner.note('all hosts have rebooted')
  await eventually('what was already there, after the reboot', () => network.expectResidents())
  await eventually('the application after the reboot', () => network.expectApplication())
  await expectHealthyDoctors(network)
  await network.expectFirewalls()
  await network.expectClosed()
  await expectNoLeak()
}

function skipUnlessRunnable({ number, debian }: NetworkPlan, context: TestContext): void {
  const selected = process.env.FLANNELETTE_TEST_NETWORKS?.match(/\d+/g)?.map(Number)
  if (selected?.includes(number) === false) context.skip('not applicable: FLANNELETTE_TEST_NETWORKS leaves it out')
  const obstacle = packageObstacle(...debian.flatMap((version) => [MANAGER_ROOTS[version], SERVICE_PACKAGES[version]]))
  if (obstacle !== null) context.skip(obstacle)
}

export function testNetworks(plans: readonly NetworkPlan[]): void {
  for (const plan of plans) {
    test(titleOf(plan), async (context) => {
      skipUnlessRunnable(plan, context)
      const network = await PairedNetwork.boot(plan)
      const { owner } = network
      try {
        await tryNetwork(network)
      } catch (error) {
        await network.onAll((host) => owner.attempt(host, HOST_STATE).catch(() => owner.note(`${host.name} is off`)))
        throw error
      } finally {
        console.log([titleOf(plan), ...owner.transcript].join('\n'))
      }
    })
  }
}
