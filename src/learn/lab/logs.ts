// The logs of a lab's daemons as one sequence of lines.

import { existsSync, fstatSync, readSync } from 'node:fs'
import { textLine } from '../../base/log-line.ts'
import { closing, openOwnFile } from '../../base/own-file.ts'
import { escapeControls } from '../../base/text.ts'

export interface HostLogLine {
  readonly host: string
  /** ISO 8601. A line without a time has that of the line before it, or is empty. */
  readonly time: string
  /** As a daemon prints it on a terminal, without the line feed. */
  readonly text: string
}

interface LogFile {
  readonly host: string
  readonly path: string
  /** Bytes that were returned. */
  offset: number
  time: string
}

export class LabLogs {
  readonly #files: readonly LogFile[]

  constructor(paths: ReadonlyMap<string, string>) {
    this.#files = [...paths].map(([host, path]) => ({ host, path, offset: 0, time: '' }))
  }

  /** False once the lab is taken down. */
  get exist(): boolean {
    return this.#files.some(({ path }) => existsSync(path))
  }

  /** Returns the whole lines that were written since the last call, by time. */
  read(): HostLogLine[] {
    const lines = this.#files.flatMap((file) =>
      newLines(file).map((line) => {
        const text = asText(line)
        file.time = /^\d{4}-\S+Z/.exec(text)?.[0] ?? file.time
        return { host: file.host, time: file.time, text }
      }),
    )
    return lines.sort((a, b) => a.time.localeCompare(b.time))
  }
}

function newLines(file: LogFile): string[] {
  if (!existsSync(file.path)) return []
  return closing(openOwnFile(file.path, 'read'), (fd) => {
    const { size } = fstatSync(fd)
    if (size < file.offset) file.offset = 0 // truncated by the operator
    const bytes = Buffer.alloc(size - file.offset)
    readSync(fd, bytes, 0, bytes.length, file.offset)
    const whole = bytes.lastIndexOf('\n') + 1
    file.offset += whole
    return bytes.toString('utf8', 0, whole).split('\n').slice(0, -1)
  })
}

/** Lines of other formats, and those of a crash, stay as they are. */
function asText(line: string): string {
  try {
    const { level, time, event, msg: message, ...fields } = JSON.parse(line)
    return textLine({ level, wallMs: Date.parse(time), event, message, fields }).trimEnd()
  } catch {
    return escapeControls(line)
  }
}
