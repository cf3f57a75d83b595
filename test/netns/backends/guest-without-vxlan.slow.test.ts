// A host whose kernel has no vxlan module, in a user-mode Linux guest; test/uml has the full suite.
import { guestHost } from '../../support/uml/guest-without-vxlan.ts'
import { describeGuestWithoutVxlan } from '../../support/uml/guest-without-vxlan-tests.ts'

describeGuestWithoutVxlan(guestHost(), 4)
