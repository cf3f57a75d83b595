// Turns what the browser shows of the map into plain SVG shapes, which need neither the page's style sheet nor HTML.
/// <reference lib="dom" />

export interface MapShapes {
  readonly width: number
  readonly height: number
  /** A higher layer covers a lower one. The picture keeps its layers from stop to stop. */
  readonly shapes: readonly (readonly [layer: number, svg: string])[]
  /** Around the origin. */
  readonly packet: string
  readonly trail: { readonly layer: number; readonly points: string; readonly colour: string; readonly length: number }
}

/** Runs in the page, so it uses nothing outside itself. A unit of the picture must be a pixel, and nothing may move. */
export function mapShapes(): MapShapes {
  const origin = document.querySelector('.map')!.getBoundingClientRect()
  const round = (value: number) => Math.round(value * 10) / 10
  const canvas = new OffscreenCanvas(1, 1).getContext('2d', { willReadFrequently: true })!
  const colour = (css: string) => {
    canvas.clearRect(0, 0, 1, 1)
    canvas.fillStyle = css === 'none' ? 'transparent' : css
    canvas.fillRect(0, 0, 1, 1)
    const [red, green, blue, alpha] = canvas.getImageData(0, 0, 1, 1).data
    return alpha === 0 ? 'none' : `#${((red! << 16) | (green! << 8) | blue!).toString(16).padStart(6, '0')}`
  }
  const tag = (name: string, attributes: Record<string, unknown>, text = '') => {
    const given = Object.entries(attributes).filter(([, value]) => value !== false && value !== null)
    const escaped = text.replaceAll('&', '&amp;').replaceAll('<', '&lt;')
    return `<${name}${given.map(([key, value]) => ` ${key}="${value}"`).join('')}${text ? `>${escaped}</${name}>` : '/>'}`
  }
  const font = (style: CSSStyleDeclaration) => ({
    'font-size': round(Number.parseFloat(style.fontSize)),
    'font-weight': Number(style.fontWeight) >= 600 && 700,
    class: style.fontFamily.includes('monospace') && 'mono',
  })

  const copy = (element: Element) => {
    const style = getComputedStyle(element)
    if (style.visibility === 'hidden') return ''
    const geometry = [...element.attributes].filter(({ name }) => !/^(class|style|data-)/.test(name))
    const isText = element.tagName === 'text'
    const stroke = style.stroke !== 'none' && {
      stroke: colour(style.stroke),
      'stroke-width': Number.parseFloat(style.strokeWidth),
      'stroke-dasharray': style.strokeDasharray !== 'none' && style.strokeDasharray.replaceAll('px', ''),
    }
    const attributes = {
      ...Object.fromEntries(geometry.map(({ name, value }) => [name, value])),
      fill: colour(style.fill),
      ...stroke,
      ...(isText && { ...font(style), 'text-anchor': style.textAnchor !== 'start' && style.textAnchor }),
    }
    return tag(element.tagName, attributes, isText ? element.textContent! : '')
  }
  const drawn = [...document.querySelectorAll('.map-drawing svg :not(g, .map-packet *)')]
  const trail = document.querySelector<SVGElement>('.map-trail')!
  const shapes = drawn.flatMap((element, layer): [number, string][] =>
    element === trail ? [] : [[layer, copy(element)]],
  )
  const packet = [...document.querySelectorAll<SVGElement>('.map-block:not([data-change=gone])')].map((block) => {
    const x = new DOMMatrix(block.style.transform).e
    return `<g transform="translate(${x})">${[...block.children].map(copy).join('')}</g>`
  })

  const flatten = (node: Node, layer: number) => {
    const style = getComputedStyle(node instanceof Element ? node : node.parentElement!)
    if (style.display === 'none') return
    if (node instanceof Element) {
      const { x, y, width, height } = node.getBoundingClientRect()
      const box = { x: round(x - origin.x), y: round(y - origin.y), width: round(width), height: round(height) }
      const fill = colour(style.backgroundColor)
      const ring = /^rgb\(.*?\)/.exec(style.boxShadow)?.[0]
      const paint = {
        rx: Number.parseFloat(style.borderTopLeftRadius),
        fill,
        ...(ring && { stroke: colour(ring), 'stroke-width': 2 }),
      }
      if (fill !== 'none' || ring) shapes.push([layer, tag('rect', { ...box, ...paint })])
      for (const child of node.childNodes) flatten(child, layer + 1)
      return
    }
    // A text is cut where the browser wraps it, and held to its width, because the reader may have other fonts.
    const lines = new Map<number, { text: string; left: number; right: number }>()
    for (const [at, letter] of node.textContent!.split('').entries()) {
      const range = document.createRange()
      range.setStart(node, at)
      range.setEnd(node, at + 1)
      const { left, right, top, height } = range.getBoundingClientRect()
      const baseline = round(top - origin.y + 0.8 * height)
      const line = lines.get(baseline)
      if (line !== undefined) Object.assign(line, { text: line.text + letter }, letter !== ' ' && { right })
      else if (letter !== ' ') lines.set(baseline, { text: letter, left, right })
    }
    for (const [y, { text, left, right }] of lines) {
      const place = { x: round(left - origin.x), y, textLength: round(right - left), lengthAdjust: 'spacingAndGlyphs' }
      shapes.push([2 * drawn.length, tag('text', { ...place, fill: colour(style.color), ...font(style) }, text.trim())])
    }
  }
  const headers = document.querySelector('.map-headers')!
  for (const part of [document.querySelector('.map-stop')!, headers]) flatten(part, drawn.length)
  return {
    width: origin.width,
    height: headers.getBoundingClientRect().bottom - origin.y,
    shapes,
    packet: packet.join(''),
    trail: {
      layer: drawn.indexOf(trail),
      points: trail.getAttribute('points')!,
      colour: colour(getComputedStyle(trail).stroke),
      length: Number.parseFloat(trail.style.strokeDasharray),
    },
  }
}
