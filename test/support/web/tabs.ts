// One tab of Debian's Chromium or Firefox behind the same interface. Playwright needs a command of WebDriver BiDi that
// Firefox ESR lacks (emulation.setMediaFeaturesOverride), so this file speaks that protocol itself.
import { spawn } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { launchChromium } from './chromium.ts'

export interface BrowserTab {
  /** Console messages and uncaught errors. */
  readonly complaints: readonly string[]
  /** The URLs that pages have asked for. */
  readonly requests: readonly string[]
  goto(url: string): Promise<unknown>
  resize(size: { width: number; height: number }): Promise<unknown>
  /** Presses the mouse at a point of the window, on whatever lies on top there. */
  click(x: number, y: number): Promise<unknown>
  /** A PNG of the window. */
  screenshot(): Promise<Uint8Array>
  /** Awaits the value of the expression, which must be JSON. */
  evaluate(expression: string): Promise<unknown>
  close(): Promise<void>
}

export async function chromiumTab({ reducesMotion = false } = {}): Promise<BrowserTab> {
  const browser = await launchChromium()
  const page = await browser.newPage({ reducedMotion: reducesMotion ? 'reduce' : 'no-preference' })
  const complaints: string[] = []
  const requests: string[] = []
  page.on('request', (request) => requests.push(request.url()))
  page.on('console', (message) => complaints.push(message.text()))
  page.on('pageerror', (error) => complaints.push(error.message))
  return {
    complaints,
    requests,
    goto: (url) => page.goto(url),
    resize: (size) => page.setViewportSize(size),
    click: (x, y) => page.mouse.click(x, y),
    screenshot: () => page.screenshot(),
    evaluate: (expression) => page.evaluate(expression),
    close: () => browser.close(),
  }
}

export async function firefoxTab({ reducesMotion = false } = {}): Promise<BrowserTab> {
  const profile = mkdtempSync(join(tmpdir(), 'flannelette-firefox-'))
  writeFileSync(join(profile, 'user.js'), `user_pref('ui.prefersReducedMotion', ${Number(reducesMotion)});\n`)
  const words = ['--headless', '--profile', profile, '--remote-debugging-port=0', 'about:blank']
  const firefox = spawn('/usr/bin/firefox-esr', words, { stdio: ['ignore', 'ignore', 'pipe'] })
  const exited = once(firefox, 'exit')
  const close = async () => {
    firefox.kill('SIGKILL')
    await exited
    rmSync(profile, { recursive: true, maxRetries: 5 })
  }
  try {
    return { ...(await attach(await bidiUrl(firefox.stderr))), close }
  } catch (error) {
    await close()
    throw error
  }
}

function bidiUrl(stderr: Readable): Promise<string> {
  return new Promise((resolve, reject) => {
    const lines = createInterface(stderr)
    lines.on('close', () => reject(new Error('Firefox ended before it listened for WebDriver BiDi')))
    lines.on('line', (line) => {
      const url = /ws:\/\/\S+/.exec(line)?.[0]
      if (url !== undefined) resolve(`${url}/session`)
    })
  })
}

async function attach(address: string): Promise<Omit<BrowserTab, 'close'>> {
  // Node 20 has no WebSocket.
  const { ws: Socket } = createRequire(import.meta.url)('playwright-core/lib/utilsBundle')
  const socket = new Socket(address)
  const replies = new EventEmitter()
  const complaints: string[] = []
  const requests: string[] = []
  socket.on('message', (data: Buffer) => {
    const message = JSON.parse(data.toString())
    if (message.method === 'network.beforeRequestSent') requests.push(message.params.request.url)
    else if (message.type === 'event') complaints.push(message.params.text)
    else replies.emit(`${message.id}`, message)
  })
  await once(socket, 'open')
  let id = 0
  const call = async (method: string, params: object) => {
    socket.send(JSON.stringify({ id: ++id, method, params }))
    const [reply] = await once(replies, `${id}`)
    if (reply.type === 'error' || reply.result.type === 'exception') throw new Error(JSON.stringify(reply))
    return reply.result
  }
  await call('session.new', { capabilities: {} })
  const { context } = await call('browsingContext.create', { type: 'tab' })
  await call('session.subscribe', { events: ['log.entryAdded', 'network.beforeRequestSent'], contexts: [context] })
  return {
    complaints,
    requests,
    goto: (url) => call('browsingContext.navigate', { context, url, wait: 'complete' }),
    resize: (viewport) => call('browsingContext.setViewport', { context, viewport }),
    click: (x, y) => {
      const presses = ['pointerDown', 'pointerUp'].map((type) => ({ type, button: 0 }))
      const actions = [{ type: 'pointerMove', x: Math.round(x), y: Math.round(y) }, ...presses]
      return call('input.performActions', { context, actions: [{ type: 'pointer', id: 'mouse', actions }] })
    },
    screenshot: async () => Buffer.from((await call('browsingContext.captureScreenshot', { context })).data, 'base64'),
    evaluate: async (source) => {
      const expression = `Promise.resolve(${source}).then((value) => JSON.stringify(value ?? null))`
      const { result } = await call('script.evaluate', { expression, target: { context }, awaitPromise: true })
      return JSON.parse(result.value)
    },
  }
}
