// `npm run picture`: runs commands in a lab, and draws their unedited output as docs/lab.svg, the picture of the README.
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'

const COLUMNS = 88
/** Each command with its exit code. */
const SESSION = [
  ['lab exec host1 -- flannelette status', 0],
  ['lab fault mtu 1300 host3', 0],
  ['lab exec host1 -- flannelette ping 192.168.56.13', 1],
]

/** Pixels. */
const CELL = { width: 8.5, height: 19 }
const MARGIN = 18
/** Attributes for the SGR codes of src/base/terminal.ts; any other code ends a style. */
const STYLES = { 1: 'font-weight="bold" fill="#fff"', 2: 'fill="#8b949e"', 33: 'fill="#e3b341"', 34: 'fill="#58a6ff"' }
const SGR = '\u001b['

function flannelette(words, exitCode = 0) {
  const env = { PATH: process.env.PATH, LANG: 'C.UTF-8', FORCE_COLOR: '1', COLUMNS }
  const { status, stdout } = spawnSync(`node dist/src/launcher.cjs ${words} 2>&1`, {
    env,
    shell: true,
    encoding: 'utf8',
  })
  if (status !== exitCode) throw new Error(`flannelette ${words} ended with ${status}:\n${stdout}`)
  return stdout
}

/** Browsers collapse ordinary blanks. */
const escaped = (text) => text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll(' ', '\u00a0')

function textElement(line, row) {
  const [plain, ...styled] = escaped(line).split(SGR)
  const spans = styled.map((part) => {
    const [, code, text] = /^(\d+)m(.*)/.exec(part)
    return code in STYLES ? `<tspan ${STYLES[code]}>${text}</tspan>` : text
  })
  return `<text xml:space="preserve" x="${MARGIN}" y="${MARGIN + (row + 0.75) * CELL.height}">${plain}${spans.join('')}</text>`
}

function svg(lines) {
  const width = COLUMNS * CELL.width + 2 * MARGIN
  const height = lines.length * CELL.height + 2 * MARGIN
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}">
<title>A terminal with commands of a flannelette lab</title>
<rect width="100%" height="100%" rx="8" fill="#161b22"/>
<g font-family="Menlo, Consolas, 'DejaVu Sans Mono', monospace" font-size="14" fill="#c9d1d9">
${lines.map(textElement).join('\n')}
</g>
</svg>
`
}

flannelette('lab up --auto host2')
try {
  flannelette('lab ping all')
  const parts = SESSION.map(([words, code]) => `${SGR}1m$ flannelette ${words}\n${flannelette(words, code)}`)
  writeFileSync('docs/lab.svg', svg(parts.join('\n').trimEnd().split('\n')))
} finally {
  flannelette('lab down --name lab')
}
