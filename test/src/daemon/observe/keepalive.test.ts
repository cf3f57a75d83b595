// The error of a keepalive socket that cannot be opened.
import { constants } from 'node:os'
import { expect, test, vi } from 'vitest'
import { startKeepalive } from '../../../../src/daemon/observe/keepalive.ts'
import { openEcho } from '../../../../src/host/echo-socket.native.ts'
import type { PeerWatch } from '../../../../src/model/status/peer-watch.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'

vi.mock('../../../../src/host/echo-socket.native.ts', { spy: true })

test.each([
  ['EPERM', 'not-permitted', 'CAP_NET_RAW'],
  ['EMFILE', 'host-command', 'open files'],
] as const)('%s is reported as %s', async (errno, code, remedy) => {
  vi.mocked(openEcho).mockReturnValue(constants.errno[errno])
  const starting = startKeepalive({} as PeerWatch, new VirtualClock())
  await expect(starting).rejects.toMatchObject({ code, remedy: expect.stringContaining(remedy) })
})
