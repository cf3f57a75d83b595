// How the errors of an `ip` batch are parsed.
import { describe, expect, test } from 'vitest'
import { explainFailures } from '../../../src/host/ip.ts'

describe('a batch', () => {
  test('pairs each failed command with its message', () => {
    const stderr =
      'RTNETLINK answers: No buffer space available\nCommand failed -:2\nCannot find device "x"\nCommand failed -:5\n'
    expect(explainFailures(stderr)).toEqual([
      { index: 1, message: 'No buffer space available' },
      { index: 4, message: 'Cannot find device "x"' },
    ])
  })

  test('reports a failure without a message', () => {
    expect(explainFailures('Command failed -:1\n')).toEqual([{ index: 0, message: 'failed' }])
  })

  test('ignores warnings', () => {
    expect(explainFailures('Warning: something is deprecated\n')).toEqual([])
  })
})
