// Repeatable random numbers: integer arithmetic only, so that every JavaScript engine draws the same ones.

/** Returns an integer from 0 to `bound` - 1; `bound` is at most 2^32. */
export type Draw = (bound: number) => number

/** A Weyl sequence through the finalizer of MurmurHash3: neighbouring seeds give unrelated numbers. */
export function drawsOf(seed: number): Draw {
  let state = seed
  return (bound) => {
    state = (state + 0x9e3779b9) | 0
    const once = Math.imul(state ^ (state >>> 16), 0x85ebca6b)
    const twice = Math.imul(once ^ (once >>> 13), 0xc2b2ae35)
    return ((twice ^ (twice >>> 16)) >>> 0) % bound
  }
}

/** With these draws, only what has a chance of 100 % happens. */
export function drawGreatest(bound: number): number {
  return bound - 1
}
