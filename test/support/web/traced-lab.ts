// The page of a lab starts the traces of its hosts one by one. A packet that crosses meanwhile is listed late, or with half
// of its stops.
import type { Page } from 'playwright-core'
import { expect } from 'vitest'
import type { Lab } from '../../../src/learn/lab/lab.ts'

/** Pings a subnet that no host holds until the page lists the drop, which it does only when all hosts are traced. */
export async function untilAllTraced(page: Page, lab: Lab, pod: string): Promise<void> {
  const dropsAfterPing = async () => {
    await lab.exec(pod, ['ping', '-c1', '-W10', '-s22', '10.244.9.9'])
    return page.getByRole('radio', { name: 'no-route' }).count()
  }
  await expect.poll(dropsAfterPing).toBeGreaterThan(0)
}
