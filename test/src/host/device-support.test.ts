// Whether the kernel has VXLAN devices.
import { describe, expect, test, vi } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { deviceKindBlocker } from '../../../src/host/device-support.ts'
import { isNetworkAdmin } from '../../../src/host/process.ts'

vi.mock('../../../src/host/command.ts', { spy: true })
vi.mock('../../../src/host/process.ts', { spy: true })

describe('the kernel’s answer to a request for a VXLAN device', () => {
  function answer(line: string) {
    vi.mocked(isNetworkAdmin).mockReturnValue(true)
    vi.mocked(attempt).mockResolvedValue({ exitCode: 2, stdout: '', stderr: `${line}\n` })
  }

  test.each([
    ['Error: Unknown device type.', 'this kernel has no vxlan devices'],
    ['RTNETLINK answers: Operation not supported', 'this kernel has no vxlan devices'],
    ['Error: Required attributes not provided to perform the operation.', null],
    ['RTNETLINK answers: Invalid argument', null],
  ])('is understood: %s', async (stderr, obstacle) => {
    answer(stderr)
    expect(await deviceKindBlocker('vxlan')).toBe(obstacle)
    expect(attempt).toHaveBeenLastCalledWith(['ip', 'link', 'add', 'type', 'vxlan'])
  })

  test('rejects without the right to ask, and when the answer is unknown', async () => {
    answer('RTNETLINK answers: Operation not permitted')
    await expect(deviceKindBlocker('vxlan')).rejects.toMatchObject({ code: 'not-permitted' })
    answer('Cannot open network namespace "x"')
    await expect(deviceKindBlocker('vxlan', { namespace: 'x' })).rejects.toMatchObject({ code: 'host-command' })
    vi.mocked(isNetworkAdmin).mockReturnValue(false)
    await expect(deviceKindBlocker('vxlan')).rejects.toMatchObject({
      code: 'not-permitted',
      message: expect.stringContaining('CAP_NET_ADMIN'),
    })
  })
})
