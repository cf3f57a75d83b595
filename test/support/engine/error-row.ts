// One row of the table of injected errors: a call of libc.ts, the error it returns, and the reaction. The rows are in
// error-rows-*.ts, the table is test/dataplane/io/linux/injected-errors.test.ts.

export interface ErrorRow {
  /** Name of the wrapper in libc.ts. */
  readonly call: string
  /** Name of the errno, or of another fault, and its object. */
  readonly error: string
  readonly reaction: string
  /** Injects the error and checks the reaction; every call is scripted, see scripted-libc.ts. */
  check(): void | Promise<void>
}

/** Rows of one call that differ in the error alone. `subject` says what the call was made for; it may be empty. */
export function rowsOf(
  call: string,
  subject: string,
  errors: Readonly<Record<string, number>>,
  reaction: string,
  check: (errno: number) => void | Promise<void>,
): ErrorRow[] {
  return Object.entries(errors).map(([name, errno]) =>
    row(call, subject === '' ? name : `${name} (${subject})`, reaction, () => check(errno)),
  )
}

/** A row for a single fault. */
export function row(call: string, error: string, reaction: string, check: ErrorRow['check']): ErrorRow {
  return { call, error, reaction, check }
}
