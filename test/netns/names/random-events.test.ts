// `flannelette names` with a real dnsmasq, against a model. test/fuzz has the long form.
// @module-tag root
// @module-tag daemon
// @module-tag dnsmasq
import { test } from 'vitest'
import { playRandomEvents } from '../../support/names/random-events.ts'
import { rounds, SEED } from '../../support/seed.ts'

test('after each random event, both hosts resolve the names of the model', () =>
  playRandomEvents(SEED, 20 + rounds(20)))
