// Links that the playground of version 0.2.0 has made give the same packets in this one.
import { readFileSync } from 'node:fs'
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { folderOf } from '../support/compat/samples.ts'
import { browserUnderTest, PLAYGROUND_URL } from '../support/web/browser.ts'

interface StoredLink {
  readonly hash: string
  /** The result of `shownBy` in that version. */
  readonly shown: readonly string[]
}

const LINKS: Record<'exercises' | 'random', StoredLink[]> = JSON.parse(
  readFileSync(`${folderOf('playground link')}/0.2.0-packets.json`, 'utf8'),
)
const open = browserUnderTest()

/** Returns the position, and the time, addresses, size and end of each listed packet. */
async function shownBy(page: Page): Promise<string[]> {
  const position = await page.locator('[aria-label="Timeline"] strong').allTextContents()
  const packets = await page.locator('.journey-list label').allTextContents()
  // Since that release, a delivered packet with a wrong checksum is marked, and its text names the kernel.
  return [
    ...position,
    ...packets.map((text) =>
      text.replace(/[✓✗→] delivered (?:on|to the kernel of) (.*?)(, with a wrong checksum)?$/, '$1'),
    ),
  ]
}

async function expectSamePackets(links: readonly StoredLink[]): Promise<void> {
  expect(links).not.toEqual([])
  const page = await open(PLAYGROUND_URL)
  for (const { hash, shown } of links) {
    await page.goto(`${PLAYGROUND_URL}${hash}&view=journey`)
    await expect.poll(() => shownBy(page), { message: hash }).toEqual(shown)
  }
}

test('links of the exercises have the same fault', () => expectSamePackets(LINKS.exercises))

test('links of random scenarios have the same packets, times and losses', () => expectSamePackets(LINKS.random))
