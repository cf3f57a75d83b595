// What the page of a healthy lab must not show.
import type { Page } from 'playwright-core'
import { expect } from 'vitest'
import { showView } from './browser.ts'

/** What each view shows once it has its answers. */
const CONTENTS = {
  Map: '.map-legs',
  Journey: '.journey-empty, #view > p',
  Why: '.why-path',
  Tables: '.tables-lookups',
  Traffic: '#view canvas, #view > p',
  Topology: '.topology',
}

/** Expects no alert, and no mark of a failure, in any view. */
export async function expectNoAlert(page: Page): Promise<void> {
  for (const [view, selector] of Object.entries(CONTENTS)) {
    await showView(page, view)
    await page.locator(selector).first().waitFor()
    const alarming = page.locator('[role=alert], .bad, [data-faulty=true], [data-end]:not([data-end=delivered])')
    expect.soft(await alarming.allTextContents(), view).toEqual([])
  }
}
