// The playground from a file URL in Debian's Chromium and Firefox: its size, its start, and the results of its engine.
import { readdirSync, readFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import { build } from 'rolldown'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { EXPLORE_URL, PLAYGROUND_URL } from '../../support/web/browser.ts'
import { digestScenarios } from '../../support/web/scenario-digest.ts'
import { type BrowserTab, chromiumTab, firefoxTab } from '../../support/web/tabs.ts'

const SCENARIOS = 250
const BROWSERS = { Chromium: chromiumTab, Firefox: firefoxTab }

let inNode: ReturnType<typeof digestScenarios> | undefined

/** Returns an expression for `digestScenarios`. */
async function bundledDigest(): Promise<string> {
  const { output } = await build({
    input: 'test/support/web/scenario-digest.ts',
    external: /^(node:|koffi$|raw-socket$|jsonc-parser$)/,
    treeshake: { moduleSideEffects: false },
    logLevel: 'silent',
    write: false,
    output: { format: 'iife', name: 'bundle', minify: true },
  })
  return `(() => { ${output[0].code}; return bundle.digestScenarios })()`
}

test('the folder is below 250 kB compressed', () => {
  const folder = new URL('.', PLAYGROUND_URL)
  const bytes = readdirSync(folder).reduce((sum, name) => sum + gzipSync(readFileSync(new URL(name, folder))).length, 0)
  console.log(`playground: ${bytes} bytes compressed`)
  expect(bytes).toBeLessThan(250_000)
})

describe.each(Object.entries(BROWSERS))('%s', (name, launch) => {
  let page: BrowserTab
  beforeAll(async () => {
    page = await launch()
    // The browser's own start, with its process for file URLs, does not count as the start of the page.
    await page.goto(new URL('../../../docs/pictures/lab.svg', import.meta.url).href)
  })
  afterAll(() => page.close())
  const expectText = (selector: string) =>
    expect.poll(() => page.evaluate(`document.querySelector('${selector}').textContent`))
  const click = (selector: string) => page.evaluate(`document.querySelector('${selector}').click()`)

  test('shows a first ping, sends a packet, and opens every view', async () => {
    await page.goto(EXPLORE_URL)
    await expectText('main').toContain('host1 · pod1.1')
    const startMs = Number(await page.evaluate('performance.now()'))
    console.log(`${name}: first ping shown after ${Math.round(startMs)} ms`)
    expect(await page.evaluate('getComputedStyle(document.body).margin')).toBe('0px')
    await click('[aria-label="Next stop"]')
    await expectText('.map-stop').toContain('veth pair')
    await click('[data-view=journey]')
    await click('aside [type=submit]')
    await expectText('main').toContain('echo reply seq 2')
    for (const view of ['backends', 'why', 'tables', 'traffic', 'topology']) {
      await click(`[data-view=${view}]`)
      await expectText(`[data-shows=${view}]`).toContain('host1')
    }
    expect(page.complaints).toEqual([])
  })

  test(`gives the packets and steps of Node for ${SCENARIOS} random scenarios, without shared memory`, async () => {
    await page.goto(PLAYGROUND_URL)
    expect(await page.evaluate('typeof SharedArrayBuffer')).toBe('undefined')
    inNode ??= digestScenarios(SCENARIOS)
    const inBrowser = await page.evaluate(`${await bundledDigest()}(${SCENARIOS})`)
    const expected = await inNode
    console.log(`${name}: compared ${expected.packets} packets`)
    expect(new Set(expected.digests).size).toBe(SCENARIOS)
    expect(expected.packets).toBeGreaterThan(5 * SCENARIOS)
    expect(inBrowser).toEqual(expected)
  })
})
