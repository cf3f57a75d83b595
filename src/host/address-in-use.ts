// Whether another host has an address, as far as a ping shows that.
import { formatAddress, type UnderlayAddress } from '../../dataplane/index.ts'
import { echo } from './echo.ts'

export async function answersPing(address: UnderlayAddress): Promise<boolean> {
  try {
    const { received } = await echo(formatAddress(address), { count: 3, intervalMs: 500, anyResponse: true })
    return received > 0
  } catch {
    return true // without a usable ping nothing shows that the address is free
  }
}
