// The copy of a node's WireGuard key that `init` and `join` put into the state directory, which every user can enter.
import { writeFileSync } from 'node:fs'
import { expect, test, vi } from 'vitest'
import { unitStartOf } from '../../../../src/cli/start-flags.ts'
import { NodeOptions } from '../../../../src/setup/changes/node-options.ts'
import { keepKeyOnDisk } from '../../../../src/setup/changes/wireguard-key.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

test('only root can read the copy', () => {
  const directory = temporaryDirectory()
  writeFileSync(`${directory}/options`, `FLANNELETTE_OPTS=--subnet-file=${directory}/subnet.env\n`)
  writeFileSync(`${directory}/wgkey`, 'the key')
  const putFile = vi.fn()
  keepKeyOnDisk(new NodeOptions(unitStartOf, `${directory}/options`), putFile)
  expect(putFile.mock.calls).toEqual([['/var/lib/flannelette/wgkey', 'the key', 0o400]])
})
