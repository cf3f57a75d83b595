// Reads and drives the map as a user does.
import type { Locator, Page } from 'playwright-core'

export const stopCard = (page: Page): Locator => page.getByRole('region', { name: 'This stop', exact: true })
export const stopSlider = (page: Page): Locator => page.getByRole('slider', { name: 'Stop', exact: true })
export const mapBox = (page: Page, id: string): Locator => page.locator(`[data-box="${id}"]`)

/** Shows each stop in turn, and returns what `read` finds there. */
export async function atEachStop<T>(page: Page, read: () => Promise<T>): Promise<T[]> {
  const count = 1 + Number(await stopSlider(page).getAttribute('max'))
  const found: T[] = []
  for (let index = 0; index < count; index++) {
    await stopSlider(page).fill(`${index}`)
    await stopCard(page)
      .getByText(`${index + 1}/${count}`, { exact: true })
      .waitFor()
    found.push(await read())
  }
  return found
}
