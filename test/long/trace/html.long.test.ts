// Pages in a real browser, from a file URL.
import { describe, expect, test } from 'vitest'
import { hexOf } from '../../../dataplane/index.ts'
import { writePage } from '../../../src/tools/trace/html/html.ts'
import { runMain } from '../../support/commands/command-line.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { labUnderTest } from '../../support/lab/lab-under-test.ts'
import { checkInBrowser } from '../../support/trace/browser.ts'
import { goldenStateDirectory } from '../../support/trace/golden-node.ts'
import { ATTACK, HOSTILE_PAGE } from '../../support/trace/hostile-page.ts'
import { traceResult } from '../../support/trace/running-trace.ts'
import { goldenFrame } from '../../support/wire/golden-frames.ts'
import { patched } from '../../support/wire/hex-bytes.ts'

const PING = goldenFrame('vxlan-noudpcsum/icmp-echo-request')

test.each([
  ['light', 1280],
  ['dark', 400],
] as const)('explain links bytes and fields: %s, %d pixels', async (colorScheme, width) => {
  const path = `${temporaryDirectory()}/page.html`
  const input = `${hexOf(PING)}\n\n${hexOf(patched(PING, 42, '88'))}`
  await runMain('explain', input, '--state-dir', await goldenStateDirectory(2), '--html', path)
  await checkInBrowser(path, { colorScheme, viewport: { width, height: 900 } }, async (page) => {
    const frame = page.locator('.frame').first()
    const marked = async () => (await frame.locator('i.on').allTextContents()).join(' ')
    await frame.locator('i').nth(36).hover()
    await expect.poll(() => frame.locator('.pointed').textContent()).toBe('outer UDP destinationPort: 8472')
    expect(await marked()).toBe('21 18')
    await frame.locator('i').nth(36).click()
    await page.mouse.move(0, 0)
    await page.keyboard.press('Tab')
    await expect.poll(marked).toBe('00 72')
    expect(await page.locator('i.wrong').allTextContents()).toEqual(['88'])
  })
})

test('hostile text stays text in every kind of block', async () => {
  const path = `${temporaryDirectory()}/page.html`
  writePage(path, HOSTILE_PAGE)
  await checkInBrowser(path, {}, async (page) => {
    expect(await page.title()).toBe(ATTACK)
    expect(await page.evaluate('[...document.images].map((image) => image.naturalWidth)')).toEqual([9])
  })
})

describe('in a lab', () => {
  const lab = labUnderTest({ name: 'html', hosts: 2, pods: 1 })

  test.each([
    [
      'trace',
      (path: string) => traceResult(`--lab html icmp -c 1 --html ${path}`, () => lab().ping('pod1.1', 'pod2.1')),
    ],
    ['why', (path: string) => runMain('why', 'pod1.1', 'pod2.1', '--name', 'html', '--html', path)],
  ])('the page of %s', async (_, write) => {
    const path = `${temporaryDirectory()}/page.html`
    await write(path)
    await checkInBrowser(path, {}, async (page) => {
      expect(await page.locator('main').textContent()).toContain('10.244.2.2')
    })
  })
})
