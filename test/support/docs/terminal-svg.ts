// Draws the output of a terminal as SVG, still or animated. It has no script, so that it plays as an image of a page.

/** Pixels. */
const CELL = { width: 8.5, height: 19 }
const MARGIN = 18
const BACKGROUND = '#161b22'
/** Attributes for the SGR codes of src/base/terminal.ts; any other code ends a style. */
const STYLES: Readonly<Record<string, string>> = {
  1: 'font-weight="bold" fill="#fff"',
  2: 'fill="#8b949e"',
  33: 'fill="#e3b341"',
  34: 'fill="#58a6ff"',
}
const SGR = '\u001b['
/** Seconds for which an animation rests after a line. */
const PAUSE = { least: 0.2, most: 2, last: 8 }

/** In characters. */
interface Size {
  readonly width: number
  readonly height: number
}

export interface TimedLine {
  /** Since the start of the recording. */
  readonly seconds: number
  readonly text: string
}

export const promptLine = (words: string): string => `${SGR}1m$ flannelette ${words}${SGR}0m`

export function stillSvg(text: string, width: number): string {
  const lines = text.trimEnd().split('\n')
  return frame({ width, height: lines.length }, lines.map(textElement).join('\n'))
}

/** Plays the lines in a loop, at a readable pace. With reduced motion it shows the last screen. */
export function animatedSvg(lines: readonly TimedLine[], size: Size): string {
  let elapsed = 0
  const starts = lines.map(({ seconds }, row) => {
    if (row > 0) elapsed += Math.min(Math.max(seconds - lines[row - 1]!.seconds, PAUSE.least), PAUSE.most)
    return elapsed
  })
  const duration = elapsed + PAUSE.last
  const animation = (id: string, rowsDown: (linesShown: number) => number) => {
    const shift = (linesShown: number) => `transform:translateY(${rowsDown(linesShown) * CELL.height}px)`
    const steps = starts.map((start, row) => `${((100 * start) / duration).toFixed(2)}%{${shift(row + 1)}}`)
    return `#${id}{${shift(lines.length)};animation:${id} ${duration.toFixed(1)}s step-end infinite}
@keyframes ${id}{${steps.join('')}}`
  }
  const content = `<style>
${animation('scroll', (linesShown) => Math.min(0, size.height - linesShown))}
${animation('cover', (linesShown) => linesShown)}
@media (prefers-reduced-motion:reduce){#scroll,#cover{animation:none}}
</style>
<g id="scroll">
${lines.map(({ text }, row) => textElement(text, row)).join('\n')}
</g>
<rect id="cover" width="100%" height="100%" fill="${BACKGROUND}"/>`
  return frame(size, content)
}

/** Browsers collapse ordinary blanks. */
const escaped = (text: string) => text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll(' ', '\u00a0')

function textElement(line: string, row: number): string {
  const [plain, ...styled] = escaped(line).split(SGR)
  const spans = styled.map((part) => {
    const [, code = '', text] = /^([\d;]+)m(.*)/.exec(part)!
    return code in STYLES ? `<tspan ${STYLES[code]}>${text}</tspan>` : text
  })
  return `<text y="${(row + 0.75) * CELL.height}">${plain}${spans.join('')}</text>`
}

function frame(size: Size, content: string): string {
  const width = size.width * CELL.width + 2 * MARGIN
  const height = size.height * CELL.height + 2 * MARGIN
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}">
<title>A terminal with commands of a flannelette lab</title>
<rect width="100%" height="100%" rx="8" fill="${BACKGROUND}"/>
<svg x="${MARGIN}" y="${MARGIN}" height="${height - 2 * MARGIN}" font-family="Menlo, Consolas, 'DejaVu Sans Mono', monospace" font-size="14" fill="#c9d1d9">
<title>The commands and their output</title>
${content}
</svg>
</svg>
`
}
