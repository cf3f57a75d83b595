// A flood of a minute, in which a slow growth of memory shows too: see test/long/dataplane/overload.long.test.ts.
import { testOverload } from '../support/scenarios/overload.ts'

testOverload({ seconds: 60 })
