// The seed of the randomised tests. It is the same in every run, so that only a change of the code can fail them.
// `npm run test:fuzz` sets a fresh one.
export const SEED = Number(process.env.FLANNELETTE_TEST_SEED ?? 30)
