// The length of the ping as a slider, and as a bar to scale against what the underlay carries.
import { useTexts } from '../../page/language.tsx'
import { type Build, NOTHING_BUILT } from './build.ts'
import { plainFaces } from './built-plan.ts'
import { planTour } from './tour-hops.ts'

const MAX_LENGTH_BYTES = 1550

export function LengthBar({ build, onChange }: { build: Build; onChange(change: Partial<Build>): void }) {
  const { sizeBytes, forbidsFragments } = build
  const texts = useTexts()
  const { length } = texts.tour
  const { values, headers } = planTour()
  const { overheadBytes, podMtuBytes, linkMtuBytes } = values
  const totalBytes = overheadBytes + sizeBytes
  const isTooLong = totalBytes > linkMtuBytes
  const width = (bytes: number) => ({ width: `${(100 * bytes) / (overheadBytes + MAX_LENGTH_BYTES)}%` })
  const added = plainFaces(headers, texts).filter(({ header }) => header.part === 'tunnel')
  return (
    <div class="length" data-too-long={isTooLong}>
      <label class="tour-slider">
        {length.slider}
        <input
          type="range"
          min={NOTHING_BUILT.sizeBytes}
          max={MAX_LENGTH_BYTES}
          value={sizeBytes}
          onInput={(event) => onChange({ sizeBytes: event.currentTarget.valueAsNumber })}
        />
      </label>
      <div class="length-brackets">
        <span style={width(overheadBytes)}>{overheadBytes}</span>
        <span style={width(podMtuBytes)}>{length.podMtu(podMtuBytes)}</span>
      </div>
      <div class="length-bar">
        <span class="length-room" style={width(linkMtuBytes)} />
        <span class="length-headers" style={width(overheadBytes)} />
        <span class="length-ping" style={width(sizeBytes)} />
      </div>
      <div class="length-brackets" data-below>
        <span style={width(linkMtuBytes)}>{length.linkMtu(linkMtuBytes)}</span>
      </div>
      <p>
        <b class={isTooLong ? 'bad' : 'good'}>
          {overheadBytes} + {sizeBytes} = {totalBytes} {isTooLong ? length.tooLong : length.fits}
        </b>{' '}
        <span class="dim">
          {overheadBytes} = {added.map(({ header, title }) => `${header.bytes} ${title}`).join(' + ')}
        </span>
      </p>
      <label class="length-flag">
        <input
          type="checkbox"
          checked={forbidsFragments}
          onChange={(event) => onChange({ forbidsFragments: event.currentTarget.checked })}
        />
        {length.forbidFragments} <code>ping -M do</code>
      </label>
    </div>
  )
}
