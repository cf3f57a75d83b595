// Writes the picture of docs/web.md: the playground's map where the FDB row wraps a ping.
import { test } from 'vitest'
import { saveScreenshot } from '../support/docs/pictures.ts'
import { browserUnderTest, EXPLORE_URL } from '../support/web/browser.ts'
import { stopCard, stopSlider } from '../support/web/map.ts'

const open = browserUnderTest()

test('a ping at the FDB of its host', async () => {
  const page = await open(EXPLORE_URL, { reducedMotion: 'reduce', viewport: { width: 1280, height: 920 } })
  await stopSlider(page).fill('7')
  await stopCard(page).getByText('(FDB) maps').waitFor()
  await stopSlider(page).blur()
  await saveScreenshot('map.png', page)
})
