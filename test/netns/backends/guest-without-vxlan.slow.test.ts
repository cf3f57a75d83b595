// A host whose kernel has no vxlan module, in a guest; test/guests has the full suite.
import { guestHost } from '../../support/guests/guest-without-vxlan.ts'
import { describeGuestWithoutVxlan } from '../../support/guests/guest-without-vxlan-tests.ts'

describeGuestWithoutVxlan(guestHost(), 4)
