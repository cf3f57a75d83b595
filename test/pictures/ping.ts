// Writes the moving picture of the README: a ping crosses two hosts with flannelette, as the tour shows it.
import { expect, test } from 'vitest'
import { movingPng } from '../support/docs/moving-png.ts'
import { hide, savePicture, withPalette } from '../support/docs/pictures.ts'
import { browserUnderTest, PLAYGROUND_URL } from '../support/web/browser.ts'

const TOTAL_MS = 10_000
/** At the router, where the packet has all its envelopes, and at the end. */
const REST_MS = 1700
const MARGIN = 14

const open = browserUnderTest()

test('a ping from pod to pod, as a PNG that moves', async () => {
  const page = await open(`${PLAYGROUND_URL}#stop=userspace`, { reducedMotion: 'reduce' })
  await page.locator('.guide-next').click()
  const slider = page.getByRole('slider')
  const atRouter = Number(await slider.inputValue())
  const box = (await page.locator('.picture').boundingBox())!
  const clip = {
    x: Math.round(box.x - MARGIN),
    y: Math.round(box.y - MARGIN),
    width: Math.round(box.width + 2 * MARGIN),
    height: Math.round((await page.locator('.tour-slider').boundingBox())!.y - box.y + 2 * MARGIN),
  }

  // The check mark waits for the packet.
  await hide(page, '[data-end=delivered]:not([data-here=true]) > b::after')
  await page.evaluate(`document.querySelector('.tour-slider').style.opacity = 0`)

  const frames: Buffer[] = []
  let hasArrived = false
  while (!hasArrived) {
    await slider.fill(`${frames.length}`)
    frames.push(await page.screenshot({ clip }))
    hasArrived = await page.locator('[data-here=true][data-end=delivered]').isVisible()
  }

  const strip = await page
    .context()
    .browser()!
    .newPage({ viewport: { width: clip.width, height: clip.height } })
  const images = frames.map((png) => `<img src="data:image/png;base64,${png.toString('base64')}">`)
  await strip.setContent(`<body style="margin: 0; display: grid">${images.join('')}`)
  const rests = [atRouter, frames.length - 1]
  const momentMs = Math.round((TOTAL_MS - rests.length * REST_MS) / (frames.length - rests.length))
  const durationsMs = frames.map((_, index) => (rests.includes(index) ? REST_MS : momentMs))
  const picture = movingPng(withPalette(await strip.screenshot({ fullPage: true })), durationsMs)
  // The packages contain the docs.
  expect(picture.length).toBeLessThan(150_000)
  savePicture('ping.png', picture)
})
