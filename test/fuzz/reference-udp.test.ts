// Ten million mutated frames: the engine and the reference engine agree on every packet, drop and count (udp).
import { compareAtLength } from '../support/reference/long-comparison.ts'

await compareAtLength('udp')
