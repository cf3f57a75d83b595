// Set-up of all tests: `toEqual` compares byte arrays with one call instead of element by element. Arrays that
// differ take Vitest's usual path, so results and messages stay the same.
import { expect } from 'vitest'

function equalBytes(left: unknown, right: unknown): true | undefined {
  const areBytes = left instanceof Uint8Array && right instanceof Uint8Array && left.constructor === right.constructor
  return areBytes && Buffer.compare(left, right) === 0 ? true : undefined
}

// Vitest runs this file before every test file, but keeps the testers for the life of the process.
const INSTALLED = Symbol.for('flannelette.equal-bytes')
if (!(INSTALLED in globalThis)) expect.addEqualityTesters([equalBytes])
Reflect.set(globalThis, INSTALLED, true)
