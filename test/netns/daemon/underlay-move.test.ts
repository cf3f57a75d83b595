// The underlay address of a host is replaced while its daemon runs: pods reach each other again within seconds.
import { labUnderTest } from '../../support/lab/lab-under-test.ts'
import { testUnderlayMove } from '../../support/scenarios/underlay-move.ts'

const lab = labUnderTest({ name: 'move', hosts: 2, pods: 1, kernel: ['host2'] })

testUnderlayMove('a userspace and a kernel host that change their addresses at the same time', lab)
