// The seed of the randomised tests. It is the same in every run, so that only a change of the code can fail them.
// `npm run test:part -- fuzz` sets a fresh one.
export const SEED = Number(process.env.FLANNELETTE_TEST_SEED ?? 30)

/** Returns how many of its rounds a costly randomised test runs: a quarter in `npm test`, and all in the other tiers. */
export function rounds(all: number): number {
  return process.env.FLANNELETTE_TEST_ROUNDS === 'few' ? Math.ceil(all / 4) : all
}
