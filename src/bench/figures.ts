// Figures and ratios as text, in units that fit their size.
import { FIGURES, type Figure, isRate, type Spread } from './result.ts'

export interface FigureUnit {
  readonly title: string
  text(value: number): string
}

type Scale = readonly [title: string, factor: number]

const latencyScales = (name: string): Scale[] => [
  [`${name} ms`, 1e-3],
  [`${name} µs`, 1],
]

/** The largest unit first. */
const SCALES: Readonly<Partial<Record<Figure, readonly Scale[]>>> = {
  gbitPerSecond: [
    ['Gbit/s', 1],
    ['Mbit/s', 1e3],
    ['kbit/s', 1e6],
  ],
  kiloPacketsPerSecond: [
    ['k packets/s', 1],
    ['packets/s', 1e3],
  ],
  p50: latencyScales('p50'),
  p99: latencyScales('p99'),
  p999: latencyScales('p99.9'),
}

/** `0.034`, `0.95`, `12.3`, `1234` */
export function figureText(value: number): string {
  if (value >= 100 || value === 0) return value.toFixed(0)
  return value.toFixed(value >= 10 ? 1 : value >= 0.1 ? 2 : 3)
}

/** Returns one unit for values that stand side by side: the largest in which the greatest is at least 1, and none is below 0.1. */
export function unitFor(figure: Figure, values: readonly number[]): FigureUnit {
  if (figure === 'drops') return { title: FIGURES.drops, text: (value) => value.toFixed(0) }
  const scales = SCALES[figure] ?? [[FIGURES[figure], 1]]
  const least = Math.min(...values.filter((value) => value > 0))
  const fits = ([, factor]: Scale) => Math.max(...values) * factor >= 1 && least * factor >= 0.1
  const [title, factor] = scales.find(fits) ?? scales.at(-1)!
  return { title, text: (value) => figureText(value * factor) }
}

export function whatIsBetter(figure: Figure): string {
  return `${isRate(figure) ? 'more' : 'less'} is better`
}

export function spreadText({ median, q1, q3 }: Spread, { text }: FigureUnit): string {
  return q1 === q3 ? text(median) : `${text(median)} (${text(q1)}-${text(q3)})`
}

/** A ratio whose spread includes 1 does not tell which contestant is faster. */
export function isTooNoisy(ratio: Spread): boolean {
  return ratio.q1 < 1 && 1 < ratio.q3
}

export function ratioText(ratio: Spread | string): string {
  if (typeof ratio === 'string') return ratio
  return isTooNoisy(ratio) ? `too noisy (${figureText(ratio.q1)}-${figureText(ratio.q3)})` : figureText(ratio.median)
}

/** Marks with `~` what {@link ratioText} calls too noisy. */
export function shortRatioText(ratio: Spread | string): string {
  if (typeof ratio === 'string') return '-'
  return `${isTooNoisy(ratio) ? '~' : ''}${figureText(ratio.median)}`
}
