// The one file of `flannelette playground --write`, in Debian's Chromium and Firefox.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { playgroundDocument } from '../../../src/learn/playground-page.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { chromiumTab, firefoxTab } from '../../support/web/tabs.ts'

test.each(Object.entries({ Chromium: chromiumTab, Firefox: firefoxTab }))(
  '%s runs its script and applies its style',
  async (_, launch) => {
    const path = join(temporaryDirectory(), 'playground.html')
    writeFileSync(path, playgroundDocument())
    const page = await launch()
    onTestFinished(() => page.close())
    await page.goto(pathToFileURL(path).href)
    await expect
      .poll(() => page.evaluate("document.querySelector('main')?.textContent"), { timeout: 60_000 })
      .toContain('host1')
    expect(await page.evaluate('getComputedStyle(document.body).margin')).toBe('0px')
    expect(page.complaints).toEqual([])
  },
)
