// The networks of the test of all pairs do cover all pairs.
import { expect, test } from 'vitest'
import { CHOICES, type Choice, NETWORKS } from './choices.ts'

const KEYS = Object.keys(CHOICES) as (keyof Choice)[]

test.for(KEYS.flatMap((first, index) => KEYS.slice(index + 1).map((second) => [first, second] as const)))(
  'each choice of %s meets each of %s',
  ([first, second]) => {
    const wanted = CHOICES[first].flatMap((one) => CHOICES[second].map((other) => `${one} with ${other}`))
    const met = NETWORKS.map((network) => `${network[first]} with ${network[second]}`)
    expect(new Set(met)).toEqual(new Set(wanted))
  },
)

test.for(KEYS)('with each choice of %s, the database and the web server run on Debian 12 and 13', (key) => {
  for (const choice of CHOICES[key]) {
    const networks = NETWORKS.filter((network) => network[key] === choice)
    expect(new Set(networks.map(({ debian }) => debian[0])), choice).toEqual(new Set([12, 13]))
    expect(new Set(networks.map(({ debian }) => debian[1])), choice).toEqual(new Set([12, 13]))
  }
})

test('CI has two networks, one for each engine', () => {
  const engines = NETWORKS.filter(({ isInCi }) => isInCi).map(({ engine }) => engine)
  expect(engines.sort()).toEqual(CHOICES.engine)
})
