// A mixed cluster and some events of its peers and devices. test/long has the others.
import { describePeerEvents, SHORT_EVENTS } from '../../support/scenarios/peer-events.ts'

describePeerEvents({ ...SHORT_EVENTS, name: 'events' })
