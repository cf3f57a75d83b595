// The restart that ends the watches of a removed login, with a fake systemd and a fake etcd.
import { expect, test, vi } from 'vitest'
import { run } from '../../../../src/host/command.ts'
import { STORE_DIRECTORY } from '../../../../src/setup/etcd/layout.ts'
import { asRoot } from '../../../../src/setup/members/provision.ts'
import { endOpenWatches } from '../../../../src/setup/members/store-restart.ts'
import { Systemd } from '../../../../src/setup/services/systemd.ts'

vi.mock('../../../../src/host/command.ts')
vi.mock('../../../../src/setup/members/provision.ts', () => ({ asRoot: vi.fn(), rootOptions: vi.fn() }))

test.each([
  [1, []],
  [3, [{ list: [{ command: 'systemctl restart flannelette-etcd', host: 'each other member' }] }]],
])(
  'the etcd of the first host is restarted, and the operator hears of the others (members: %i)',
  async (count, expected) => {
    vi.spyOn(Systemd.prototype, 'isRunning').mockResolvedValue(true)
    vi.mocked(asRoot).mockResolvedValue({ members: Array(count).fill({}) })
    vi.mocked(run).mockClear()
    const report = { changed: vi.fn(), warn: vi.fn(), note: vi.fn() }
    await endOpenWatches(STORE_DIRECTORY, report)
    expect(run).toHaveBeenCalledExactlyOnceWith(['systemctl', 'restart', 'flannelette-etcd.service'], expect.anything())
    expect(report.warn.mock.calls.flat()).toMatchObject(expected)
  },
)
