// Completes the PATH in which this process and its children find programs.

/** Debian leaves these out for an ordinary user, for root after a plain `su`, and in a job of cron. */
const SBIN_DIRECTORIES = ['/usr/local/sbin', '/usr/sbin', '/sbin']
/** Node searches these if PATH is not set. */
const BIN_DIRECTORIES = ['/usr/bin', '/bin']

/** Returns the PATH with sbin at its end. One without the system's programs is a deliberate selection, and stays. */
export function withSbin(path: string | undefined): string {
  const directories = path ? path.split(':') : BIN_DIRECTORIES
  const hasSystemPrograms = directories.some((directory) => BIN_DIRECTORIES.includes(directory.replace(/\/+$/, '')))
  const missing = hasSystemPrograms ? SBIN_DIRECTORIES.filter((directory) => !directories.includes(directory)) : []
  return [...directories, ...missing].join(':')
}

/** A service does not find the programs of a snap, such as its docker. */
export function addSnapToPath(): void {
  process.env.PATH = `${process.env.PATH}:/snap/bin`
}

/** An entry point calls this before it looks for a program. */
export function addSbinToPath(): void {
  process.env.PATH = withSbin(process.env.PATH)
}
