// A short flood, which fills every queue. test/fuzz/overload.test.ts floods for a minute.
import { testOverload } from '../../support/scenarios/overload.ts'

testOverload({ seconds: 8 })
