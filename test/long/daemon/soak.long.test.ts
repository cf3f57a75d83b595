// The soak for two minutes. With its fixed seed a stopped host returns to a full network, in which its subnet is taken.
// `npm run test:part -- soak` runs this file with other settings, and prints its journal.
import { test } from 'vitest'
import { runSoak, type SoakSettings } from '../../support/soak/soak.ts'

const given = process.env.FLANNELETTE_TEST_SOAK
const settings: SoakSettings = given === undefined ? { seed: 1, minutes: 2, backend: 'vxlan' } : JSON.parse(given)
/** The soak limits each of its waits, and then prints more than a time limit of the test would. */
const timeout = (5 * settings.minutes + 15) * 60_000

test('five hosts that compete for four subnets recover from random events', { timeout }, async () => {
  await runSoak(settings, (line) => given !== undefined && process.stdout.write(`${line}\n`))
})
