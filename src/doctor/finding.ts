// The output of `flannelette doctor`: findings, each with a severity, one sentence and a remedy.

/**
 * `ok`: checked and fine. `note`: worth knowing, nothing to do. `unseen`: could not be checked; the sentence says why.
 * The default output shows warnings and errors, and counts those that could not be checked.
 */
export type Severity = 'error' | 'warning' | 'note' | 'unseen' | 'ok'

/** Groups of checks, in the order of the output. */
export const GROUPS = ['system', 'daemon', 'lease', 'underlay', 'overlay', 'host', 'pods', 'peers'] as const
export type Group = (typeof GROUPS)[number]

export interface Finding {
  readonly severity: Severity
  /** One sentence. */
  readonly message: string
  /** The remedy or command; `null` when there is nothing to do. */
  readonly remedy: string | null
}

/** A finding with the name of its check. */
export interface ReportedFinding extends Finding {
  readonly check: string
  readonly group: Group
  /** Anchor of the explanation in the docs. */
  readonly docs: string
}

export const ok = (message: string): Finding => ({ severity: 'ok', message, remedy: null })
export const note = (message: string, remedy: string | null = null): Finding => ({ severity: 'note', message, remedy })
export const unreadable = (message: string): Finding => ({ severity: 'unseen', message, remedy: null })
export const warning = (message: string, remedy: string): Finding => ({ severity: 'warning', message, remedy })
export const error = (message: string, remedy: string): Finding => ({ severity: 'error', message, remedy })
