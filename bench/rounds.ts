// The number of rounds of a benchmark, and their summary.
import { median } from './median.ts'

export const ROUNDS = 5

/** `0.42 (0.40 to 0.47)`: the median and the range. */
export function summary(values: readonly number[]): string {
  return `${median(values).toFixed(2)} (${Math.min(...values).toFixed(2)} to ${Math.max(...values).toFixed(2)})`
}
