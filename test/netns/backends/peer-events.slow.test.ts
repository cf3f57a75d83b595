// A mixed cluster and events of its peers and devices: some of the events that test/long goes through.
import { describePeerEvents } from '../../support/scenarios/peer-events.ts'

describePeerEvents({
  name: 'events',
  peerEvents: ['gets another MAC', 'gets another subnet', 'leaves', 'comes back'],
  kernelEvents: ['has its route replaced by one with our protocol number'],
  deviceEvents: ['deleted device', 'device set down and up'],
})
