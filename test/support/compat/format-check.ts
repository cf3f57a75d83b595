// The form of a check that opens a sample of a stored format.

/** Contents by relative path. */
export type Files = Readonly<Record<string, string>>

/** Gets the files of its format, and a directory that holds them. */
export type FormatCheck = (files: Files, directory: string) => void | Promise<void>
