/**
 * The first value of a field that will hold fractions or large sums. V8 stores 0 as an integer, and discards all code that uses the
 * object when the first other number arrives. It stores this zero as a double. test/measured/deoptimisations.test.ts counts that.
 */
export const DOUBLE_ZERO = -0
