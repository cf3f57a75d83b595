// A line chart by uPlot, with its latest values above it and all values in a table below it.
import 'uplot/dist/uPlot.min.css'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import uPlot from 'uplot'
import { Card, Table } from './elements.tsx'
import { useTexts } from './language.tsx'

interface Pen {
  readonly stroke: string
  readonly dash: number[]
  readonly widthEm: number
}

/**
 * Colours that show on both backgrounds; the warm ones stand for failures, as in every view. Traffic has a thin
 * line on a broad one, because sent and received are equal in a healthy cluster. Dashes tell lines apart without colour.
 */
const PENS: Readonly<Record<'traffic' | 'failure', readonly Pen[]>> = {
  traffic: [
    { stroke: '#8ccbf0', dash: [], widthEm: 0.7 },
    { stroke: '#008a64', dash: [], widthEm: 0.2 },
  ],
  failure: [
    { stroke: '#d55e00', dash: [], widthEm: 0.2 },
    { stroke: '#cc79a7', dash: [9, 6], widthEm: 0.2 },
    { stroke: '#e69f00', dash: [3, 4], widthEm: 0.2 },
    { stroke: '#d55e00', dash: [12, 4, 3, 4], widthEm: 0.2 },
  ],
}

/** Whole numbers only, because the axes count packets, bytes and seconds. */
const TICK_STEPS = Array.from({ length: 14 }, (_, power) => [1, 2, 5].map((digit) => digit * 10 ** power)).flat()

const COMPACT = new Intl.NumberFormat('en', { maximumSignificantDigits: 3 })

/** `1.25 M`, `84 `: ready for a unit. */
function withPrefix(value: number): string {
  const power = Math.min(4, Math.floor(Math.log10(Math.max(1, value)) / 3))
  return `${COMPACT.format(value / 1000 ** power)} ${['', 'k', 'M', 'G', 'T'][power]}`
}

interface ChartProps {
  readonly title: string
  readonly unit: string
  readonly kind: keyof typeof PENS
  /** Seconds from the latest sample: ascending, and 0 at the end. */
  readonly seconds: number[]
  /** One value for each of `seconds`; `null` leaves a gap. */
  readonly series: readonly { readonly label: string; readonly values: (number | null)[] }[]
}

export function Chart({ title, unit, kind, seconds, series }: ChartProps) {
  const { traffic } = useTexts()
  const pens = series.map((_, index) => PENS[kind][index % PENS[kind].length]!)
  const [isOpen, setOpen] = useState(false)
  const text = (value?: number | null) => (typeof value === 'number' ? withPrefix(value).trim() : '–')
  const rows = () =>
    seconds.map((time, row) => [COMPACT.format(Math.abs(time)), ...series.map(({ values }) => text(values[row]))])
  return (
    <Card title={traffic.chartTitle(title, unit)}>
      <ul class="chart-legend row">
        {series.map(({ label, values }, index) => (
          <li key={label}>
            <svg viewBox="0 0 30 10" aria-hidden="true">
              <path
                d="M0 5h30"
                stroke-width={15 * pens[index]!.widthEm}
                stroke={pens[index]!.stroke}
                stroke-dasharray={pens[index]!.dash.join(' ')}
              />
            </svg>
            {label} <b>{text(values.at(-1))}</b>
          </li>
        ))}
      </ul>
      <Plot
        key={`${series.length} ${traffic.now}`}
        pens={pens}
        label={traffic.chart(title)}
        data={[seconds, ...series.map(({ values }) => values)]}
      />
      <details onToggle={(event) => setOpen(event.currentTarget.open)}>
        <summary>{traffic.asTable(title)}</summary>
        {isOpen && (
          <Table
            name={title}
            columns={[traffic.secondsAgo, ...series.map(({ label }) => label)]}
            rows={rows().reverse()}
            empty={traffic.noSamples}
          />
        )}
      </details>
    </Card>
  )
}

/** A canvas does not follow CSS, so the plot is made again when its size or the theme changes. */
function Plot({ label, pens, data }: { label: string; pens: readonly Pen[]; data: uPlot.AlignedData }) {
  const { now } = useTexts().traffic
  const frame = useRef<HTMLDivElement>(null)
  const [state] = useState<{ data: uPlot.AlignedData; plot?: uPlot }>({ data })
  useLayoutEffect(() => {
    state.data = data
    state.plot?.setData(data)
  }, [state, data])
  useLayoutEffect(() => {
    const element = frame.current!
    const draw = () => {
      state.plot?.destroy()
      state.plot = new uPlot(plotOptions(element, pens, now), state.data, element)
    }
    const size = new ResizeObserver(draw)
    size.observe(element)
    const theme = new MutationObserver(draw)
    theme.observe(document.documentElement, { attributes: true })
    return () => {
      size.disconnect()
      theme.disconnect()
      state.plot?.destroy()
    }
  }, [state])
  return <div ref={frame} class="chart-plot" role="img" aria-label={label} />
}

function plotOptions(element: HTMLElement, pens: readonly Pen[], now: string): uPlot.Options {
  const { color, fontSize, fontFamily } = getComputedStyle(element)
  const em = Math.round(Number.parseFloat(fontSize))
  const axis = {
    stroke: color,
    font: `${em}px ${fontFamily}`,
    grid: { stroke: '#8884', width: 1 },
    ticks: { show: false },
    gap: 0.6 * em,
  }
  return {
    width: element.clientWidth,
    height: element.clientHeight,
    padding: [em, 1.5 * em, 0, 0],
    legend: { show: false },
    cursor: { show: false },
    scales: {
      x: { time: false, range: (plot) => [plot.data[0][0] || -1, 0] },
      y: { range: (_plot, _min, max) => [0, Math.max(4, max * 1.1)] },
    },
    axes: [
      {
        ...axis,
        size: 2 * em,
        space: 6 * em,
        incrs: TICK_STEPS,
        values: (_, ticks) => ticks.map((tick) => (tick === 0 ? now : `${tick} s`)),
      },
      { ...axis, size: 4 * em, space: 1.5 * em, incrs: TICK_STEPS, values: (_, ticks) => ticks.map(withPrefix) },
    ],
    series: [
      {},
      ...pens.map(({ stroke, dash, widthEm }) => ({
        stroke,
        dash,
        width: widthEm * em,
        points: { size: (widthEm + 0.3) * em, width: 0, fill: stroke },
      })),
    ],
  }
}
