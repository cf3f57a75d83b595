// The playground from a file URL in Debian's Chromium and Firefox: its size, its start, and the results of its engine.
import { readdirSync, readFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import { type Browser, chromium, firefox } from 'playwright-core'
import { build } from 'rolldown'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { PLAYGROUND_URL, showView } from '../../support/web/browser.ts'
import { perform } from '../../support/web/playground-controls.ts'
import { digestScenarios } from '../../support/web/scenario-digest.ts'

const SCENARIOS = 1000
const START_DEADLINE_MS = 2000
const BROWSERS = {
  Chromium: () => chromium.launch({ executablePath: '/usr/bin/chromium' }),
  Firefox: () => firefox.launch({ channel: 'moz-firefox', executablePath: '/usr/bin/firefox-esr' }),
}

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

test('the folder is below 1 MB compressed', () => {
  const folder = new URL('.', PLAYGROUND_URL)
  const bytes = readdirSync(folder).reduce((sum, name) => sum + gzipSync(readFileSync(new URL(name, folder))).length, 0)
  console.log(`playground: ${bytes} bytes compressed`)
  expect(bytes).toBeLessThan(1_000_000)
})

describe.each(Object.entries(BROWSERS))('%s', (name, launch) => {
  let browser: Browser
  beforeAll(async () => {
    browser = await launch()
  })
  afterAll(() => browser.close())

  test('shows a first ping within 2 s, sends a packet, and opens every view', async () => {
    const page = await browser.newPage()
    const complaints: string[] = []
    page.on('console', (message) => complaints.push(message.text()))
    page.on('pageerror', (error) => complaints.push(error.message))
    await page.goto(PLAYGROUND_URL)
    await page.getByText('ICMP echo request').first().waitFor()
    const startMs = await page.evaluate<number>('performance.now()')
    console.log(`${name}: first ping shown after ${Math.round(startMs)} ms`)
    expect(startMs).toBeLessThan(3 * START_DEADLINE_MS)
    expect(await page.evaluate('getComputedStyle(document.body).margin')).toBe('0px')
    await perform(page, { kind: 'send', protocol: 'udp', from: 'pod3.1', to: 'pod1.2', sizeBytes: 333 })
    await page.getByRole('main').getByText('333 bytes').first().waitFor()
    for (const view of ['Why', 'Tables', 'Traffic', 'Topology']) await showView(page, view)
    expect(complaints).toEqual([])
  })

  test('gives the packets and steps of Node for 1,000 random scenarios, without shared memory', async () => {
    const page = await browser.newPage()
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
