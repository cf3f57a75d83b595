// Declares a test for each fixed case of the differential test.
import { test } from 'vitest'
import { kernelComparison } from './compare.ts'
import type { Situation } from './situation.ts'

/** A pattern for the names of the cases to run. */
const SELECTED = new RegExp(process.env.FLANNELETTE_TEST_CASES ?? '')

/** `command` runs the calling file. */
export function testFixedCases(cases: Record<string, Situation>, command: string): void {
  const compareWithKernel = kernelComparison()
  test.for(Object.entries(cases).filter(([name]) => SELECTED.test(name)))('%s', ([name, situation], context) =>
    compareWithKernel(situation, `FLANNELETTE_TEST_CASES='${name}' ${command}`, context),
  )
}
