// Runs before every test file: `toEqual` compares byte arrays as memory. Vitest would compare them key by key.
import { expect } from 'vitest'

/** Returns `undefined` for all but equal bytes, so that Vitest decides and shows the difference. */
function equalBytes(a: unknown, b: unknown): true | undefined {
  const areBytes = a instanceof Uint8Array && b instanceof Uint8Array && a.constructor === b.constructor
  return areBytes && Buffer.compare(a, b) === 0 ? true : undefined
}

expect.addEqualityTesters([equalBytes])
