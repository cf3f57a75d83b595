// The message with which a successor refuses to change the node.
import { expect, test } from 'vitest'
import { refuseChanges } from '../../../../src/daemon/node/inherited-node.ts'

test('a refusal names auto, which a takeover counts as 16 source ports', () => {
  const running = { '--source-ports': '16', '--workers': '16' }
  const own = { '--source-ports': '128', '--workers': '1' }
  expect(() => refuseChanges(running, own)).toThrow('--source-ports from auto or 16 to 128, --workers from 16 to 1')
})
