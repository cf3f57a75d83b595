// What remains of the queues when the kernel refuses some.
import { expect, test, vi } from 'vitest'
import { errno, type OpenTun, openOverlayDevice, openOverlayFlowQueues } from '../../../../../dataplane/linux.ts'
import { openQueues } from '../../../../../src/daemon/backend/userspace/device-queues.ts'

vi.mock('../../../../../dataplane/linux.ts', { spy: true })

const SETTINGS = { driver: 'offload', tunOffload: true } as const
const ONE = [{ fd: 7 }] as OpenTun[]
const refusal = (failure: number) => ({ step: 'attach', errno: failure }) as const

test('a kernel that refuses a detached queue leaves one that is read and written', async () => {
  vi.mocked(openOverlayFlowQueues).mockResolvedValue(refusal(errno.EPERM))
  vi.mocked(openOverlayDevice).mockResolvedValue(ONE)
  expect(await openQueues('flannel.1', SETTINGS, 1)).toEqual({ queues: ONE })
})

test('a kernel without IFF_MULTI_QUEUE serves one worker, and not two', async () => {
  vi.mocked(openOverlayFlowQueues).mockResolvedValue(refusal(errno.EINVAL))
  vi.mocked(openOverlayDevice).mockImplementation(async (_name, count, options) =>
    count > 1 || options?.multiQueue ? refusal(errno.EINVAL) : ONE,
  )
  expect(await openQueues('flannel.1', SETTINGS, 1)).toEqual({ queues: ONE })
  expect(await openQueues('flannel.1', SETTINGS, 2)).toEqual(refusal(errno.EINVAL))
})
