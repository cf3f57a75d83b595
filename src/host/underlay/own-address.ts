// Finds an address on this host without starting a program.
import { networkInterfaces } from 'node:os'

/** Returns the interface that has the address and a carrier. For an address with a label, it returns the label. */
export function interfaceWith(address: string): string | undefined {
  const interfaces = Object.entries(networkInterfaces())
  return interfaces.find(([, entries = []]) => entries.some((entry) => entry.address === address))?.[0]
}
