// What tells this machine from one that runs a copy of its disk. The MAC of an interface does not: many boards and all
// containers get another one at each boot, which is a common cause of another DHCP address.
//
// A different ID reveals a clone even while the original is off. An equal one proves nothing, because containers share the
// UUID of their host, and some boards have none.
import { createHmac } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { orNull } from '../base/or-null.ts'

const SOURCES = [
  // Tools that prepare an image empty this file (machine-id(5)). A plain copy of a disk keeps it.
  '/etc/machine-id',
  // The UUID of SMBIOS, which a hypervisor changes in a clone.
  '/sys/class/dmi/id/product_uuid',
  // The serial number of a board without SMBIOS, such as a Raspberry Pi.
  '/sys/firmware/devicetree/base/serial-number',
]

/**
 * Returns 32 hexadecimal digits, or `null` on a host that has none of the sources. They are a keyed hash, because
 * machine-id(5) forbids to publish the ID itself.
 */
export function readMachineId(root = ''): string | null {
  const values = SOURCES.map((path) => readSource(root + path))
  if (values.every((value) => value === '')) return null
  return createHmac('sha256', 'flannelette machine').update(values.join('\n')).digest('hex').slice(0, 32)
}

function readSource(path: string): string {
  const text = orNull(() => readFileSync(path, 'latin1')) ?? '' // no host has all sources
  // Linux prints the UUID in upper case before version 4.17.
  return text.trim().toLowerCase()
}
