// Set-up of all tests: `toContain` refuses a `Steps` object. Vitest would read it as an empty list, so `.not.toContain`
// could never fail.
import { chai } from 'vitest'

type Method = (this: Chai.AssertionStatic, item: unknown) => unknown

function refusingSteps(toContain: Method): Method {
  return function (item) {
    // Compares the name, because a test may import the class from the sources or from the build.
    if (chai.util.flag(this, 'object')?.constructor?.name === 'Steps') {
      throw new TypeError('toContain cannot search a remedy; use remedyText or commandsOfSteps')
    }
    return toContain.call(this, item)
  }
}

// Vitest runs this file before every test file, but keeps the methods for the life of the process.
const INSTALLED = Symbol.for('flannelette.refuse-steps-as-text')
if (!(INSTALLED in globalThis)) chai.Assertion.overwriteMethod('toContain', refusingSteps)
Reflect.set(globalThis, INSTALLED, true)
