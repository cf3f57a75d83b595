// The ID by which a daemon tells its own machine from one with a copy of its disk.
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { expect, test } from 'vitest'
import { areOtherMachines } from '../../../src/base/machine.ts'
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

const [FIRST, SECOND, THIRD] = ['00:00:5e:00:53:01', '00:00:5e:00:53:02', '00:00:5e:00:53:03']
const [LOCAL, OTHER_LOCAL] = ['52:54:00:00:00:01', '52:54:00:00:00:02']
const DEVICE_TREE = { '/sys/firmware/devicetree/base/model': 'a board' }

function card(name: string, address: string, origin = '0'): Record<string, string> {
  const directory = `/sys/class/net/${name}`
  return {
    [`${directory}/device/uevent`]: '',
    [`${directory}/address`]: `${address}\n`,
    [`${directory}/addr_assign_type`]: `${origin}\n`,
  }
}

const bridge = (address: string) => ({
  '/sys/class/net/br0/address': address,
  '/sys/class/net/br0/addr_assign_type': '0',
})

test.each([
  ['another card', true, card('eth0', FIRST), card('eth0', SECOND)],
  ['another card on a board', true, card('eth0', FIRST), { ...DEVICE_TREE, ...card('eth0', SECOND) }],
  ['another card of a hypervisor', true, card('eth0', LOCAL), card('eth0', OTHER_LOCAL)],
  ['a renamed card', false, card('eth0', FIRST), card('lan0', FIRST)],
  [
    'one new card of two',
    false,
    { ...card('eth0', FIRST), ...card('eth1', SECOND) },
    { ...card('eth0', THIRD), ...card('eth1', SECOND) },
  ],
  ['a card that has yet to appear', false, card('eth0', FIRST), {}],
  ['random addresses', false, card('eth0', FIRST, '1'), card('eth0', SECOND, '1')],
  ['addresses of a boot loader', false, card('eth0', LOCAL), { ...DEVICE_TREE, ...card('eth0', OTHER_LOCAL) }],
  ['virtual devices', false, bridge(FIRST), bridge(SECOND)],
])('the same disk with %s is on another machine: %s', (_, isOther, before, after) => {
  expect(areOtherMachines(idOf({ ...DISK, ...before }), idOf({ ...DISK, ...after }))).toBe(isOther)
})
