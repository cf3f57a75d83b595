// Writes the moving picture of docs/web.md: the playground's map at each stop of a ping.
import { expect, test } from 'vitest'
import { encodeLink } from '../../src/web/simulation/link-format.ts'
import { mapShapes } from '../support/docs/map-shapes.ts'
import { movingMap } from '../support/docs/map-svg.ts'
import { hide, savePicture } from '../support/docs/pictures.ts'
import { browserUnderTest, PLAYGROUND_URL } from '../support/web/browser.ts'
import { atEachStop } from '../support/web/map.ts'

const PING = { kind: 'send', protocol: 'icmp', from: 'pod1.1', to: 'pod2.1', sizeBytes: 84 } as const
const LINK = encodeLink({
  scenario: { setup: { hosts: 2, encapsulation: 'vxlan' }, seed: 1, actions: [PING] },
  position: 1,
})

const open = browserUnderTest()

test('a ping from pod to pod, as an SVG that moves', async () => {
  const page = await open(`${PLAYGROUND_URL}#scenario=${LINK}`, {
    reducedMotion: 'reduce',
    viewport: { width: 1280, height: 900 },
  })
  // The picture has no controls, and a column of whole pixels makes a unit of the drawing one pixel.
  await page.evaluate(`document.querySelector('.map-scene').style.gridTemplateColumns = '560px 1fr'`)
  await page.evaluate(`document.querySelector('.map-controls').style.order = 1`)
  await hide(page, '.view-links')
  await page.locator('.map-drawing svg[viewBox^="0 0 560 "]').waitFor()
  const stops = await atEachStop(page, () => page.evaluate(mapShapes))
  const still = stops.findIndex(({ shapes }) => shapes.some(([, svg]) => svg.includes('The FDB maps')))
  expect(still).toBeGreaterThan(0)
  const svg = movingMap(stops, 'A ping travels from a pod through VXLAN to a pod on another host', still)
  // The packages contain the docs.
  expect(svg.length).toBeLessThan(150_000)
  savePicture('map.svg', svg)
})
