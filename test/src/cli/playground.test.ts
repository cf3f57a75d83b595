// `flannelette playground` as a process. test/long/web/playground-file.long.test.ts opens its page in a browser.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { mainProgram } from '../../../src/base/own-program.ts'
import { attempt } from '../../../src/host/command.ts'
import { playgroundDocument } from '../../../src/learn/playground-page.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const playground = (...args: string[]) => attempt([process.execPath, mainProgram(), 'playground', ...args])

test('--write makes one file that refers to no other', async () => {
  const path = join(temporaryDirectory(), 'for class.html')
  expect(await playground('--write', path)).toMatchObject({ exitCode: 0, stdout: `${pathToFileURL(path)}\n` })
  const frame = readFileSync(path, 'utf8').replace(/<(script|style)>.*?<\/\1>/gs, '[$1]')
  expect(frame).toMatch(/script-src 'sha256-.*style-src 'sha256-.*\[style\].*<body>\n\[script\]\n<\/html>\n$/s)
  expect(frame).not.toMatch(/app\.(js|css)|'self'/)
})

test('a file that cannot be written is wrong usage', async () => {
  const result = await playground('--write', join(temporaryDirectory(), 'missing', 'page.html'))
  expect(result).toMatchObject({ exitCode: 2, stderr: expect.stringContaining('another file with --write') })
})

test('serves the page on loopback until Ctrl-C, and names a port that is in use', async () => {
  const server = spawn(process.execPath, [mainProgram(), 'playground'], { stdio: ['ignore', 'pipe', 'ignore'] })
  onTestFinished(() => void server.kill())
  const url = new URL(String((await once(server.stdout, 'data'))[0]).trim())
  expect(url.hostname).toBe('127.0.0.1')
  expect((await (await fetch(url)).text()) === playgroundDocument()).toBe(true)
  expect((await fetch(new URL('app.js', url))).status).toBe(404)
  expect((await fetch(url, { method: 'POST' })).status).toBe(405)
  expect(await playground('--listen', `:${url.port}`)).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining(`cannot listen on 127.0.0.1:${url.port}`),
  })
  server.kill('SIGINT')
  expect(await once(server, 'exit')).toEqual([0, null])
})
