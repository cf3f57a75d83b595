// What each npm script runs: projects of test/vitest.config.ts, and of these only the files that match a filter, if the tier
// has filters.

const QUICK_UNIT = ['unit', 'isolated', 'mocked']
/** The projects that need no privilege. */
export const UNIT = [...QUICK_UNIT, 'slow-unit']

export const TIERS = {
  // `npm test`. It has a test of every guard whose failure would harm a user.
  test: {
    projects: [...QUICK_UNIT, 'netns'],
    hasFewRounds: true,
    leavesOut: 'the slow and long tests: npm run test:all runs them',
  },
  // `npm run test:part -- unit`: the first part of `npm test`.
  unit: { projects: QUICK_UNIT, hasFewRounds: true, leavesOut: 'the tests on the real kernel: npm test runs them' },
  // `npm run test:ci`: what .ci/run adds to `npm test`.
  ci: {
    projects: ['slow-unit', 'slow', 'compat', 'long'],
    filters: [
      '.slow.test.ts',
      'test/compat/',
      'test/long/support/test-runner.long.test.ts',
      'test/long/web/server.long.test.ts',
      'test/long/package/install.long.test.ts',
      'test/long/package/paths.long.test.ts',
      'test/long/package/managers/docker-zone.long.test.ts',
      'test/long/package/pairs/debian-12.long.test.ts',
    ],
  },
  // `npm run test:all`.
  all: {
    projects: [
      ...UNIT,
      'measured',
      'lossless',
      'netns',
      'slow',
      'guests',
      'boards',
      'k8s',
      'cluster',
      'compat',
      'long',
    ],
  },
  // `npm run test:boards`.
  boards: { projects: ['boards', 'slow-boards'] },
  // `npm run test:part -- fuzz`: the randomised tests of `npm test`, and their long forms.
  fuzz: { projects: [...UNIT, 'netns', 'fuzz'], hasFreshSeed: true },
}
