// The output of `trace --connections` on a terminal: the overview, redrawn in place. The last one stays on the screen.
import { redrawScreen } from '../../base/standard-streams.ts'
import { markColumn, terminalOf } from '../../base/terminal.ts'
import { paragraph } from '../../base/wrap.ts'
import type { ConnectionReport } from '../../tools/connections/connection-report.ts'
import { ConnectionOverview } from '../../tools/connections/overview.ts'
import { lineCount, overviewText } from '../../tools/connections/overview-text.ts'
import { noticeListeners } from './trace-input.ts'

/** A serial console reports no height. */
const DEFAULT_ROWS = 24
const MAX_NOTICES = 3

export class ConnectionScreen {
  readonly overview = new ConnectionOverview()
  readonly hasReachedCount = false
  /** The latest lines for standard error, which a redraw would erase. */
  readonly #notices: string[] = []
  #hasDrawn = false

  constructor() {
    noticeListeners.add((notice) => {
      this.#notices.push(notice)
      if (this.#notices.length > MAX_NOTICES) this.#notices.shift()
    })
  }

  update(report: ConnectionReport, warning: string | null): void {
    const terminal = terminalOf(process.stdout)
    const warningLines = warning === null ? '' : paragraph(warning, terminal, `${markColumn('!', terminal)} `)
    const heading = paragraph(this.#notices, terminal) + warningLines
    const { screen } = overviewText(report.liveOverview(this.overview), terminal, height() - lineCount(heading))
    const lines = (heading + (screen || 'no connection of a pod yet\n')).split(/(?<=\n)/)
    this.#draw(lines.slice(0, height()).join(''))
  }

  async end(report: ConnectionReport): Promise<void> {
    const terminal = terminalOf(process.stdout)
    const overview = await report.finalOverview(this.overview)
    const heading = paragraph(this.#notices, terminal)
    const { screen, overflow } = overviewText(overview, terminal, height() - lineCount(heading))
    this.#draw(overflow + heading + screen)
  }

  #draw(text: string): void {
    // What the screen showed before moves into the terminal's history.
    if (!this.#hasDrawn) process.stdout.write('\n'.repeat(height()))
    this.#hasDrawn = true
    redrawScreen(process.stdout, text)
  }
}

/** The cursor takes the last row. */
function height(): number {
  return Math.max(1, (process.stdout.rows || DEFAULT_ROWS) - 1)
}
