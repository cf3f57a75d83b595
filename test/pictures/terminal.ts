// Writes the terminal picture of docs/lab.md, and the recording of the demo.
import { onTestFinished, test } from 'vitest'
import { COLUMNS, record, savePicture, transcript } from '../support/docs/pictures.ts'
import { animatedSvg, stillSvg } from '../support/docs/terminal-svg.ts'

test('the demo, as asciicast version 2 and as SVG', async () => {
  const lines = await record('lab demo --once')
  const size = { width: COLUMNS, height: 30 }
  const header = { version: 2, ...size, title: 'flannelette lab demo' }
  const events = lines.map(({ seconds, text }) => [seconds, 'o', `${text}\r\n`])
  savePicture('demo.cast', [header, ...events].map((line) => `${JSON.stringify(line)}\n`).join(''))
  savePicture('demo.svg', animatedSvg(lines, size))
})

test('a fault, and the command that finds it', async () => {
  await record('lab up --auto host2')
  onTestFinished(async () => void (await record('lab down')))
  await record('lab ping all')
  const parts = [
    await transcript('lab exec host1 -- flannelette status'),
    await transcript('lab fault mtu 1300 host3'),
    await transcript('lab exec host1 -- flannelette ping 192.168.56.13', 1),
  ]
  savePicture('lab.svg', stillSvg(parts.join('\n'), COLUMNS))
})
