// A gibibyte from node to node over an underlay with faults: every byte arrives, in order.
import { describeFaultyUnderlays } from '../support/reference/faulty-underlays.ts'

describeFaultyUnderlays('1024 MiB', 1024 * 1024 * 1024)
