// The range check of options that count something.
import { usageError } from './errors.ts'

/** @throws FlanneletteError `usage` unless it is a whole number in this range */
export function checkCount(option: string, value: number, min: number, max: number): void {
  if (Number.isInteger(value) && value >= min && value <= max) return
  const problem = Number.isInteger(value) ? 'is out of range' : 'is not a whole number'
  throw usageError(`${option} ${value} ${problem}`, `Use a number from ${min} to ${max}.`)
}
