// Reading and parsing where a failure is an expected result: the process is gone, the file is missing, the text is something else.

/** Returns `null` if `read` throws. Use it only where the reason does not matter. */
export function orNull<T>(read: () => T): T | null {
  try {
    return read()
  } catch {
    return null
  }
}
