// The commands of the lesson and of the exercises, while a lab named demo is up as well.
// @module-tag user-namespaces
import { expect, onTestFinished, test } from 'vitest'
import { labUser } from '../../support/lab/lab-user.ts'

const POLL = { timeout: 60_000 }

/** An ordinary user has a separate directory of labs, so the labs of other tests do not count. */
async function userWithDemo() {
  const user = labUser()
  onTestFinished(async () => void (await user.tries('lab down --name demo')))
  await user.says('lab up --name demo --hosts 2 --pods 1')
  return user
}

test('commands without a name act on the lab of the lesson', async () => {
  const { says, tries, json } = await userWithDemo()
  await says('lab up --hosts 2 --pods 1')
  await says('lab fault lease-expired host2')
  const dropsAfterPing = async () => {
    await tries('lab exec pod1.1 -- ping -c 1 -W 2 10.244.2.2')
    return says('trace --last-drops -o line icmp')
  }
  await expect.poll(dropsAfterPing, POLL).toContain('no-route')
  expect(await says('trace --last-drops --lab demo')).not.toContain('no-route')
  for (const line of ['trace --for 1s icmp', 'trace --connections --for 1s']) await says(line)
  expect((await json('why pod1.1 pod2.1')).obstacle).not.toBeNull()
  await says('lab down')
  expect((await json('lab status')).name).toBe('demo')
})

test('an exercise with a name prints commands that choose its lab', async () => {
  const { says, tries } = await userWithDemo()
  await says('lab exercise start 1 --name second --no-why')
  const refusals = [await tries('lab heal --name second'), await tries('why pod1.1 pod2.1 --name second')]
  const printed = refusals.flatMap(({ stderr }) => stderr.match(/(?<=^ *flannelette ).*/gm) ?? [])
  expect(printed).toHaveLength(3)
  const [solve, check, trace] = printed
  expect(await says(solve!)).toContain('repair:')
  expect((await tries(check!)).stdout).toContain('Not yet')
  await says(`${trace} --for 1s`)
  expect((await tries('trace --last-drops')).stderr).toMatch(/several labs: demo, second.*--lab/s)
})
