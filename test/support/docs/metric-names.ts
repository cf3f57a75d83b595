// The metrics that docs/monitoring.md promises to operators; the daemon, the alert rules and the dashboard must agree.
import { textOf } from '../rules/source-tree.ts'

const page = textOf('docs/monitoring.md')

/** From the first column of the table. */
export const METRIC_NAMES: readonly string[] = [...page.matchAll(/^\| (`(?:flannelette|process)_.*?) \|/gm)].flatMap(
  ([, cell]) => cell!.match(/(?:flannelette|process)_[a-z_]+/g)!,
)
