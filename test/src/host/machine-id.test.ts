// The ID by which a daemon tells its own machine from one with a copy of its disk.
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { expect, test } from 'vitest'
import { readMachineId } from '../../../src/host/machine-id.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const DISK = { '/etc/machine-id': '0123456789abcdef0123456789abcdef\n' }

function idOf(files: Readonly<Record<string, string>>): string | null {
  const root = temporaryDirectory()
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(root + path), { recursive: true })
    writeFileSync(root + path, text)
  }
  return readMachineId(root)
}

test.each(['/etc/machine-id', '/sys/class/dmi/id/product_uuid', '/sys/firmware/devicetree/base/serial-number'])(
  'machines that differ in %s have different IDs',
  (path) => {
    expect(idOf({ ...DISK, [path]: 'a1' })).not.toBe(idOf({ ...DISK, [path]: 'a2' }))
    expect(idOf({ ...DISK, [path]: 'a1' })).toBe(idOf({ ...DISK, [path]: 'A1\n' }))
  },
)

test('the ID does not reveal /etc/machine-id, and a host without any source has none', () => {
  expect(idOf(DISK)).toMatch(/^(?!0123)[0-9a-f]{32}$/)
  expect(idOf({ '/etc/machine-id': '' })).toBeNull()
})
