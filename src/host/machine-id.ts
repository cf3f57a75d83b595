// What tells this machine from one that runs a copy of its disk: the IDs of the system and of the board, and the permanent MAC
// addresses of its network cards. Other MAC addresses do not count: many boards and all containers get a new one at each boot,
// which is a common cause of a new DHCP address.
//
// A difference reveals a clone even while the original is off. Equality proves nothing, because containers share the UUID of
// their host, and some boards have none.
import { execFileSync } from 'node:child_process'
import { createHmac } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { machineOf } from '../base/machine.ts'
import { orNull } from '../base/or-null.ts'

const SOURCES = [
  // Tools that prepare an image empty this file (machine-id(5)). A plain copy of a disk keeps it.
  '/etc/machine-id',
  // The UUID of SMBIOS, which a hypervisor changes in a clone.
  '/sys/class/dmi/id/product_uuid',
  // The serial number of a board without SMBIOS, such as a Raspberry Pi.
  '/sys/firmware/devicetree/base/serial-number',
]

/** Values of `addr_assign_type` (sysfs-class-net). */
const ADDRESS_ORIGINS = { permanent: '0', random: '1' }
/** The second digit of a locally administered address (IEEE 802). */
const LOCAL_ADDRESS = /^.[26ae]:/
const IP_LIMIT_MS = 10_000

/**
 * Returns 32 hexadecimal digits, and `+` with 32 more for each card; `null` on a host that has none of the sources.
 * They are keyed hashes, because machine-id(5) forbids to publish the ID itself. `areOtherMachines` compares two results.
 */
export function readMachineId(root = ''): string | null {
  const values = SOURCES.map((path) => readSource(root + path))
  const cards = readPermanentAddresses(root)
  if (values.every((value) => value === '') && cards.length === 0) return null
  return machineOf(hashOf(values.join('\n')), cards.map(hashOf))
}

function hashOf(text: string): string {
  return createHmac('sha256', 'flannelette machine').update(text).digest('hex').slice(0, 32)
}

function readPermanentAddresses(root: string): string[] {
  const directory = `${root}/sys/class/net`
  const cards = (orNull(() => readdirSync(directory)) ?? []).filter((name) => existsSync(`${directory}/${name}/device`))
  const addresses = cards.map((name) => {
    const origin = readSource(`${directory}/${name}/addr_assign_type`)
    if (origin === ADDRESS_ORIGINS.permanent) return readSource(`${directory}/${name}/address`)
    return origin === ADDRESS_ORIGINS.random ? '' : readReplacedAddress(name)
  })
  // A boot loader may make up a local address at each boot. The kernel finds it in the device tree, and calls it permanent.
  const hasDeviceTree = existsSync(`${root}/sys/firmware/devicetree/base`)
  const isOfCard = (address: string) => /[1-9a-f]/.test(address) && !(hasDeviceTree && LOCAL_ADDRESS.test(address))
  return [...new Set(addresses.filter(isOfCard))].sort()
}

/** After a bond or a network manager has set another address, only netlink shows the permanent one. */
function readReplacedAddress(card: string): string {
  const options = { encoding: 'utf8', stdio: 'pipe', timeout: IP_LIMIT_MS } as const
  // Without `ip`, the card does not count.
  return orNull(() => JSON.parse(execFileSync('ip', ['-json', 'link', 'show', 'dev', card], options))[0].permaddr) ?? ''
}

function readSource(path: string): string {
  const text = orNull(() => readFileSync(path, 'latin1')) ?? '' // no host has all sources
  // Linux prints the UUID in upper case before version 4.17.
  return text.trim().toLowerCase()
}
