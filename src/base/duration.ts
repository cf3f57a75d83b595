// Durations as operators write them in flags and variables.

const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000 }

/**
 * Returns the milliseconds of `5`, or of a duration in Go's notation: `300ms`, `5s`, `1m30s`, `1.5h`; `null` for any
 * other text. A number without a unit counts in `plainUnitMs`.
 */
export function durationMs(text: string, plainUnitMs = 1000): number | null {
  if (/^\d+(\.\d+)?$/.test(text)) return Math.round(Number(text) * plainUnitMs)
  if (!/^(\d+(\.\d+)?(ms|s|m|h))+$/.test(text)) return null
  const parts = [...text.matchAll(/([\d.]+)([a-z]+)/g)]
  return Math.round(parts.reduce((sum, [, count, unit]) => sum + Number(count) * UNIT_MS[unit!]!, 0))
}
