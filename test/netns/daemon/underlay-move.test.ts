// The underlay address of a host is replaced while its daemon runs: pods reach each other again within seconds.
import { testUnderlayMove } from '../../support/scenarios/underlay-move.ts'

testUnderlayMove('a userspace and a kernel host that change their addresses at the same time', {
  name: 'move',
  kernel: ['host2'],
})
